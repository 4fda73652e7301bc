//! Errors of activities, orchestrations and operations.

use std::any::Any;
use std::{fmt, iter};

use serde::{Deserialize, Serialize};

use crate::data::Payload;
use crate::function::name_of_type;

/// A result whose error is an [`Error`] by default.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error in the form in which histories store it and other languages see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Failure {
    /// Name of the error's type.
    pub kind: String,
    /// Text of the error.
    pub message: String,
    /// The error that caused this one.
    pub cause: Option<Box<Failure>>,
    /// Whether retry policies give up at once.
    pub non_retriable: bool,
}

impl Failure {
    /// Creates a failure without a cause.
    pub fn new(kind: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            kind: kind.into(),
            message: message.into(),
            cause: None,
            non_retriable: false,
        }
    }

    /// Returns whether this failure or one of its causes is an `E`. Types are compared by their names without modules or
    /// namespaces, so this also recognises exceptions of other languages.
    pub fn is<E>(&self) -> bool {
        let name = Some(name_of_type::<E>());
        self.chain()
            .any(|it| it.kind.rsplit(['.', '+', '$']).next() == name)
    }

    /// Returns the innermost cause, or this failure if it has none.
    pub fn root_cause(&self) -> &Self {
        self.chain().last().unwrap_or(self)
    }

    fn chain(&self) -> impl Iterator<Item = &Self> {
        iter::successors(Some(self), |it| it.cause.as_deref())
    }

    fn of_error(kind: &str, error: &dyn std::error::Error) -> Self {
        // The types of sources are not known.
        let cause = error.source().map(|it| Self::of_error("Error", it));
        Self {
            cause: cause.map(Box::new),
            ..Self::new(kind, error.to_string())
        }
    }

    pub(crate) fn of_panic(panic: Box<dyn Any + Send>) -> Self {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        Self::new("Panic", text.unwrap_or("no message"))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.kind, self.message)?;
        match &self.cause {
            Some(cause) => write!(f, "; caused by {cause}"),
            None => Ok(()),
        }
    }
}

/// The error of an activity, an orchestration or an operation. `?` converts any standard error, and keeps the name of its
/// type, its text and its causes.
///
/// It does not implement [`std::error::Error`] itself, because that would conflict with the conversion.
#[derive(Clone, PartialEq, Eq)]
pub struct Error(pub(crate) Box<Exit>);

/// The reason why a function returns without an output.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Exit {
    Failed {
        failure: Failure,
        /// The step whose failure it is, if an orchestration has received it.
        step: Option<String>,
    },
    ContinueAsNew {
        input: Payload,
        version: Option<String>,
    },
}

impl Error {
    /// Creates an error that has only a text.
    pub fn new(message: impl Into<String>) -> Self {
        Failure::new("Error", message).into()
    }

    /// Marks the error so that retry policies give up at once.
    #[must_use]
    pub fn non_retriable(mut self) -> Self {
        if let Exit::Failed { failure, .. } = &mut *self.0 {
            failure.non_retriable = true;
        }
        self
    }

    /// Returns whether it was caused by an `E`: see [`Failure::is`].
    pub fn is<E>(&self) -> bool {
        self.failure().is_some_and(Failure::is::<E>)
    }

    /// Returns the details; `None` for the value of [`Ctx::continue_as_new`](crate::Ctx::continue_as_new).
    pub fn failure(&self) -> Option<&Failure> {
        match &*self.0 {
            Exit::Failed { failure, .. } => Some(failure),
            Exit::ContinueAsNew { .. } => None,
        }
    }

    pub(crate) fn of_step(step: String, failure: Failure) -> Self {
        let step = Some(step);
        Self(Box::new(Exit::Failed { failure, step }))
    }

    /// Returns the failure of a function that ends with this error.
    pub(crate) fn into_failure(self) -> Failure {
        match *self.0 {
            Exit::Failed {
                failure,
                step: None,
            } => failure,
            // A rewind finds the step that has to run again by the words `(#3) failed`, which .NET writes, too.
            Exit::Failed {
                failure,
                step: Some(step),
            } => Failure {
                non_retriable: failure.non_retriable,
                cause: Some(Box::new(failure)),
                ..Failure::new("TaskFailed", format!("{step} failed"))
            },
            Exit::ContinueAsNew { .. } => {
                Failure::new("Error", "only orchestrations continue as new")
            }
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self(Box::new(Exit::Failed {
            failure,
            step: None,
        }))
    }
}

impl<E: std::error::Error> From<E> for Error {
    fn from(error: E) -> Self {
        Failure::of_error(name_of_type::<E>(), &error).into()
    }
}

/// Prints the text, because `main` shows its error in this format.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.failure() {
            Some(failure) => failure.fmt(f),
            None => f.write_str("continues as new"),
        }
    }
}
