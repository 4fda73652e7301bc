//! Values in histories. They are JSON, as in the SDKs of other languages.

use std::borrow::Cow;
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::Failure;

/// An encoded value. `None` stands for `null`.
pub(crate) type Payload = Option<String>;

/// A type that can be an input, an output or the state of an entity: any type that serde writes and reads.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be written into a history",
    note = "add `#[derive(Serialize, Deserialize)]`, or keep it in the worker's state"
)]
pub trait Data: Serialize + DeserializeOwned + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + 'static> Data for T {}

/// An input of type `I`, owned or borrowed.
#[diagnostic::on_unimplemented(
    message = "this step takes `{I}`, not `{Self}`",
    label = "expected `{I}` or `&{I}`"
)]
pub trait Argument<I>: Serialize {}

impl<I: Data> Argument<I> for I {}
impl<I: Data> Argument<I> for &I {}
impl Argument<String> for &str {}

/// The name of an external event and the type of its data. Orchestrations and clients share it as a constant.
#[derive(Debug)]
pub struct Event<T> {
    pub(crate) name: Cow<'static, str>,
    data: PhantomData<fn() -> T>,
}

impl<T: Data> Event<T> {
    /// Returns the event with this name. Case does not matter.
    pub const fn named(name: &'static str) -> Self {
        Self {
            name: Cow::Borrowed(name),
            data: PhantomData,
        }
    }

    /// Returns an event whose name is only known at run time.
    pub fn new(name: String) -> Self {
        Self {
            name: Cow::Owned(name),
            data: PhantomData,
        }
    }
}

/// Kind of the failure for a value that cannot be written or read.
const INVALID_DATA: &str = "InvalidData";

pub(crate) fn encode<T: Serialize>(value: &T) -> Result<Payload, Failure> {
    match serde_json::to_string(value) {
        Ok(text) => Ok((text != "null").then_some(text)),
        Err(error) => Err(invalid::<T>("cannot write JSON of", &error)),
    }
}

/// Encodes a value for a call that returns no error. Whether JSON can hold a value depends on its type, so a failure is a
/// mistake in the program.
#[track_caller]
pub(crate) fn encode_or_panic<T: Serialize>(value: &T) -> Payload {
    match encode(value) {
        Ok(payload) => payload,
        Err(failure) => panic!("{}", failure.message),
    }
}

pub(crate) fn decode<T: Data>(payload: Option<&str>) -> Result<T, Failure> {
    let text = payload.filter(|text| !text.is_empty()).unwrap_or("null");
    serde_json::from_str(text).map_err(|error| invalid::<T>("cannot read JSON as", &error))
}

/// Decodes the input of an activity. Orchestrations in .NET send it as the only element of an array.
pub(crate) fn decode_activity_input<T: Data>(payload: Option<&str>) -> Result<T, Failure> {
    decode(payload).or_else(|failure| decode(payload).map(|(input,)| input).map_err(|_| failure))
}

fn invalid<T>(problem: &str, error: &serde_json::Error) -> Failure {
    let message = format!("{problem} `{}`: {error}", std::any::type_name::<T>());
    Failure {
        non_retriable: true,
        ..Failure::new(INVALID_DATA, message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_of_an_activity_is_read_with_and_without_the_array_of_dotnet() {
        for text in ["7", "[7]"] {
            assert_eq!(decode_activity_input(Some(text)), Ok(7));
        }
        for text in ["[7]", "[[7]]"] {
            assert_eq!(decode_activity_input(Some(text)), Ok(vec![7]));
        }
        assert_eq!(decode_activity_input(Some("[null]")), Ok(()));
        let failure = decode_activity_input::<u32>(Some("[7,8]")).expect_err("two numbers");
        assert!(failure.message.contains("as `u32`"), "{failure}");
    }
}
