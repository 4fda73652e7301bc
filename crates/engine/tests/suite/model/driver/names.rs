//! Maps each name that the model generates to the text that the server has chosen for it. A name always has the same
//! text.

use std::collections::BTreeMap;

/// The names that are known so far.
#[derive(Default)]
pub(crate) struct Names(BTreeMap<String, String>);

/// Number of hex digits in an id that the server generates.
const DIGITS: usize = 32;

impl Names {
    /// Returns whether both texts are the same, apart from generated names. A name that is not known yet is mapped to
    /// the text that the engine has in its place.
    pub(crate) fn agree(&mut self, model: &str, engine: &str) -> bool {
        let (mut model, mut engine) = (model, engine);
        while let Some(at) = model.find('«') {
            let end = at + model[at..].find('»').expect("names are whole") + '»'.len_utf8();
            let same = engine.get(..at) == Some(&model[..at]);
            let Some(text) = engine.get(at..at + DIGITS).filter(|it| same && is_hex(it)) else {
                return false;
            };
            if !self.is_called(&model[at..end], text) {
                return false;
            }
            model = &model[end..];
            engine = &engine[at + DIGITS..];
        }
        model == engine
    }

    fn is_called(&mut self, name: &str, text: &str) -> bool {
        if let Some(known) = self.0.get(name) {
            return known == text;
        }
        let fresh = self.0.values().all(|known| known != text);
        self.0.insert(name.to_owned(), text.to_owned());
        fresh
    }

    /// Returns the text with every generated name replaced.
    pub(crate) fn spelled(&self, model: &str) -> String {
        let mut text = String::new();
        let mut rest = model;
        while let Some(at) = rest.find('«') {
            let end = at + rest[at..].find('»').expect("names are whole") + '»'.len_utf8();
            text.push_str(&rest[..at]);
            text.push_str(self.0.get(&rest[at..end]).map_or(&rest[at..end], |it| it));
            rest = &rest[end..];
        }
        text + rest
    }
}

fn is_hex(text: &str) -> bool {
    text.bytes()
        .all(|it| it.is_ascii_digit() || (b'a'..=b'f').contains(&it))
}
