//! Errors of activities, orchestrations and operations.

use std::any::Any;
use std::{fmt, io, iter};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::data::{Payload, encode_or_panic};
use crate::function::{last_segment, name_of_type, path_of_type};

/// A result whose error is an [`Error`] by default.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Kind of the failure of a canceled step.
const CANCELED: &str = "Longhaul.Canceled";

/// An error in the form in which histories store it and other languages see it.
#[derive(Debug, Clone, Eq, Serialize, Deserialize)]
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
    /// The error's type with its crate and module, if a Rust program has raised it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rust_type: Option<Box<str>>,
    /// The JSON of [`Error::with_data`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) data: Option<Box<str>>,
}

/// Leaves out the Rust type, so that a failure equals the one that [`Failure::new`] makes of its kind and message.
impl PartialEq for Failure {
    fn eq(&self, other: &Self) -> bool {
        (
            &self.kind,
            &self.message,
            &self.cause,
            self.non_retriable,
            &self.data,
        ) == (
            &other.kind,
            &other.message,
            &other.cause,
            other.non_retriable,
            &other.data,
        )
    }
}

impl Failure {
    /// Creates a failure without a cause.
    pub fn new(kind: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            kind: kind.into(),
            message: message.into(),
            cause: None,
            non_retriable: false,
            rust_type: None,
            data: None,
        }
    }

    /// Returns whether this failure or one of its causes is an `E`.
    ///
    /// Errors of Rust programs are compared by the whole paths of their types, so moving a type changes the result for
    /// errors that are in histories already. Exceptions of other languages are compared by their names without namespaces.
    pub fn is<E>(&self) -> bool {
        self.chain().any(|it| match &it.rust_type {
            Some(path) => **path == *path_of_type::<E>(),
            None => it.kind.rsplit(['.', '+', '$']).next() == Some(name_of_type::<E>()),
        })
    }

    /// Returns whether this failure or one of its causes is a cancellation: of a call, of a wait, or of an activity whose
    /// [heartbeat](crate::Task::heartbeat) was rejected. No retry policy repeats such a failure.
    pub fn is_canceled(&self) -> bool {
        self.chain().any(|it| it.kind == CANCELED)
    }

    /// Returns the first value of [`Error::with_data`] in this failure or its causes that is a `T`.
    pub fn data<T: DeserializeOwned>(&self) -> Option<T> {
        self.chain()
            .find_map(|it| serde_json::from_str(it.data.as_ref()?).ok())
    }

    /// Returns the innermost cause, or this failure if it has none.
    pub fn root_cause(&self) -> &Self {
        self.chain().last().unwrap_or(self)
    }

    fn chain(&self) -> impl Iterator<Item = &Self> {
        iter::successors(Some(self), |it| it.cause.as_deref())
    }

    pub(crate) fn canceled(message: impl Into<String>) -> Self {
        Self {
            non_retriable: true,
            ..Self::new(CANCELED, message)
        }
    }

    /// Creates a failure of the Rust type with this path.
    fn typed(path: &str, message: String) -> Self {
        Self {
            rust_type: Some(path.into()),
            ..Self::new(last_segment(path), message)
        }
    }

    fn of_error(path: &str, error: &dyn std::error::Error) -> Self {
        let cause = error.source().map(|source| {
            // The type of a source can only be tested for, and this is the usual one.
            let path = match source.is::<io::Error>() {
                true => path_of_type::<io::Error>(),
                false => path_of_type::<Error>(),
            };
            Box::new(Self::of_error(path, source))
        });
        Self {
            cause,
            ..Self::typed(path, error.to_string())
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
        Failure::typed(path_of_type::<Self>(), message.into()).into()
    }

    /// Marks the error so that retry policies give up at once.
    #[must_use]
    pub fn non_retriable(mut self) -> Self {
        if let Exit::Failed { failure, .. } = &mut *self.0 {
            failure.non_retriable = true;
        }
        self
    }

    /// Attaches a value that callers read with [`Error::data`], such as the variant of an enum.
    ///
    /// ```
    /// # use longhaul::Error;
    /// #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    /// enum Declined { Expired, Limit { cents: u64 } }
    ///
    /// let error = Error::new("the card was declined").with_data(Declined::Limit { cents: 500 });
    /// assert_eq!(error.data(), Some(Declined::Limit { cents: 500 }));
    /// ```
    ///
    /// # Panics
    /// If the value cannot be written as JSON.
    #[must_use]
    #[track_caller]
    pub fn with_data(mut self, data: impl Serialize) -> Self {
        if let Exit::Failed { failure, .. } = &mut *self.0 {
            failure.data = encode_or_panic(&data).map(Into::into);
        }
        self
    }

    /// Returns the attached value: see [`Failure::data`].
    pub fn data<T: DeserializeOwned>(&self) -> Option<T> {
        self.failure()?.data()
    }

    /// Returns whether it was caused by an `E`: see [`Failure::is`].
    pub fn is<E>(&self) -> bool {
        self.failure().is_some_and(Failure::is::<E>)
    }

    /// Returns whether it was caused by a cancellation: see [`Failure::is_canceled`].
    pub fn is_canceled(&self) -> bool {
        self.failure().is_some_and(Failure::is_canceled)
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
        Failure::of_error(path_of_type::<E>(), &error).into()
    }
}

/// Prints the text, because `main` shows its error in this format.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.to_string();
        // `main` writes this word itself.
        f.write_str(text.strip_prefix("Error: ").unwrap_or(&text))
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
