//! Stores each error of held items once, because a bad deployment gives the same one to many instances.

use std::sync::Arc;

use foldhash::HashSet;
use longhaul_engine::code_mismatch::CodeMismatch;

/// Estimated size of an error without its text, in bytes.
const ERROR_BYTES: usize = 130;

#[derive(Debug, Default)]
pub(super) struct Errors {
    known: HashSet<Arc<CodeMismatch>>,
    bytes: usize,
}

impl Errors {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the shared copy of an error. Beyond `bytes_max`, new errors lose their message, which can differ for each instance.
    pub(super) fn share(&mut self, mut error: CodeMismatch, bytes_max: usize) -> Arc<CodeMismatch> {
        if self.bytes >= bytes_max && !self.known.contains(&error) {
            error.message = String::new();
        }
        if let Some(known) = self.known.get(&error) {
            return known.clone();
        }
        self.bytes += bytes_of(&error);
        let error = Arc::new(error);
        self.known.insert(error.clone());
        error
    }

    pub(super) fn drop_unused(&mut self) {
        self.known.retain(|it| Arc::strong_count(it) > 1);
        self.bytes = self.known.iter().map(|it| bytes_of(it)).sum();
    }
}

fn bytes_of(error: &CodeMismatch) -> usize {
    ERROR_BYTES + error.error_type.len() + error.message.len()
}
