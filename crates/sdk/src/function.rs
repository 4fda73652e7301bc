//! The functions that can be called, and their names in histories.

use std::any::type_name;
use std::marker::PhantomData;

use crate::{Ctx, EntityCtx, Result, Task};

/// An `async fn(Task<S>, I) -> Result<O>`, or a [`Remote`].
#[diagnostic::on_unimplemented(
    message = "this is not an activity",
    label = "expected `async fn name(task: Task<State>, input: Input) -> Result<Output>`"
)]
pub trait Activity<S, I, O> {
    /// Returns its name in histories, unless a program has registered it under another one.
    fn name(&self) -> &'static str;

    /// Returns the path of the Rust function, if it is one.
    #[doc(hidden)]
    fn path(&self) -> Option<&'static str> {
        None
    }
}

/// An `async fn(Ctx, I) -> Result<O>`, or a [`Remote`].
#[diagnostic::on_unimplemented(
    message = "this is not an orchestration",
    label = "expected `async fn name(ctx: Ctx, input: Input) -> Result<Output>`"
)]
pub trait Orchestration<I, O> {
    /// Returns its name in histories, unless a program has registered it under another one.
    fn name(&self) -> &'static str;

    /// Returns the path of the Rust function, if it is one.
    #[doc(hidden)]
    fn path(&self) -> Option<&'static str> {
        None
    }
}

/// A [`Method`] of the entity `E`, or a [`Remote`]. The compiler infers `Shape`.
#[diagnostic::on_unimplemented(
    message = "this is not an operation of `{E}`",
    label = "expected `fn name(&mut self, input: Input) -> Result<Output>`"
)]
pub trait Operation<E, I, O, Shape> {
    /// Returns its name in histories, unless a program has registered it under another one.
    fn name(&self) -> &'static str;

    /// Returns the path of the Rust function, if it is one.
    #[doc(hidden)]
    fn path(&self) -> Option<&'static str> {
        None
    }
}

/// A method that can be an operation of the entity `E`. The compiler infers which of these shapes it has:
///
/// - `fn(&self, I) -> Result<O>`
/// - `fn(&mut self, I) -> Result<O>`
/// - `fn(&mut self, &mut EntityCtx, I) -> Result<O>`
#[diagnostic::on_unimplemented(
    message = "this is not an operation of an entity",
    label = "expected `fn name(&mut self, input: Input) -> Result<Output>`"
)]
pub trait Method<E, I, O, Shape>: Send + Sync + 'static {
    /// Calls the method.
    fn run(&self, entity: &mut E, ctx: &mut EntityCtx, input: I) -> Result<O>;
}

/// The name and the types of an activity, orchestration or operation whose code is elsewhere, in any language.
///
/// ```
/// # use longhaul::{Ctx, Remote, Result};
/// const SHIP: Remote<u64, String> = Remote::named("Ship");
///
/// async fn deliver(ctx: Ctx, order: u64) -> Result<String> {
///     ctx.call(SHIP, order).await
/// }
/// ```
#[derive(Debug)]
pub struct Remote<I, O> {
    name: &'static str,
    types: PhantomData<fn(I) -> O>,
}

impl<I, O> Remote<I, O> {
    /// Returns the function with this name.
    pub const fn named(name: &'static str) -> Self {
        Self {
            name,
            types: PhantomData,
        }
    }
}

impl<I, O> Copy for Remote<I, O> {}

impl<I, O> Clone for Remote<I, O> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<I, O> Activity<(), I, O> for Remote<I, O> {
    fn name(&self) -> &'static str {
        self.name
    }
}

impl<I, O> Orchestration<I, O> for Remote<I, O> {
    fn name(&self) -> &'static str {
        self.name
    }
}

impl<E, I, O> Operation<E, I, O, ()> for Remote<I, O> {
    fn name(&self) -> &'static str {
        self.name
    }
}

impl<F, R, S, I, O> Activity<S, I, O> for F
where
    F: Fn(Task<S>, I) -> R,
    R: Future<Output = Result<O>>,
{
    fn name(&self) -> &'static str {
        name_of_function::<F>()
    }

    fn path(&self) -> Option<&'static str> {
        Some(type_name::<F>())
    }
}

impl<F, R, I, O> Orchestration<I, O> for F
where
    F: Fn(Ctx, I) -> R,
    R: Future<Output = Result<O>>,
{
    fn name(&self) -> &'static str {
        name_of_function::<F>()
    }

    fn path(&self) -> Option<&'static str> {
        Some(type_name::<F>())
    }
}

impl<F: Method<E, I, O, Shape>, E, I, O, Shape> Operation<E, I, O, (Shape,)> for F {
    fn name(&self) -> &'static str {
        name_of_function::<F>()
    }

    fn path(&self) -> Option<&'static str> {
        Some(type_name::<F>())
    }
}

impl<F, E, I, O> Method<E, I, O, fn(&E)> for F
where
    F: Fn(&E, I) -> Result<O> + Send + Sync + 'static,
{
    fn run(&self, entity: &mut E, _: &mut EntityCtx, input: I) -> Result<O> {
        self(entity, input)
    }
}

impl<F, E, I, O> Method<E, I, O, fn(&mut E)> for F
where
    F: Fn(&mut E, I) -> Result<O> + Send + Sync + 'static,
{
    fn run(&self, entity: &mut E, _: &mut EntityCtx, input: I) -> Result<O> {
        self(entity, input)
    }
}

impl<F, E, I, O> Method<E, I, O, fn(&mut E, &mut EntityCtx)> for F
where
    F: Fn(&mut E, &mut EntityCtx, I) -> Result<O> + Send + Sync + 'static,
{
    fn run(&self, entity: &mut E, ctx: &mut EntityCtx, input: I) -> Result<O> {
        self(entity, ctx, input)
    }
}

/// Returns the name of a type without its module and its parameters.
pub(crate) fn name_of_type<T>() -> &'static str {
    last_segment(path_of_type::<T>())
}

/// Returns the name of a type with its crate and module, and without its parameters.
pub(crate) fn path_of_type<T>() -> &'static str {
    let path = type_name::<T>();
    path.split_once('<').map_or(path, |(path, _)| path)
}

/// Returns the name of a function.
///
/// # Panics
/// If the compiler's text for it does not end with an identifier. That text is not guaranteed, so anything unexpected is
/// rejected before it gets into a history.
pub(crate) fn name_of_function<F>() -> &'static str {
    let path = type_name::<F>();
    let name = last_segment(path);
    let is_identifier = name.chars().all(|it| it.is_alphanumeric() || it == '_');
    assert!(
        is_identifier && !name.is_empty() && size_of::<F>() == 0,
        "`{path}` has no name that a history could store; use a function without type parameters, or register it under a \
         name and call it as a `Remote`"
    );
    name
}

pub(crate) fn last_segment(path: &str) -> &str {
    path.rsplit_once(':').map_or(path, |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    struct Stock<T>(T);

    impl Stock<u8> {
        fn take(&self) {}
    }

    fn name<F>(_: F) -> Option<&'static str> {
        catch_unwind(name_of_function::<F>).ok()
    }

    /// Running instances depend on these names, so a compiler that changes them must be noticed.
    #[test]
    fn names_are_those_in_the_source() {
        async fn charge_card() {}
        assert_eq!(name(charge_card), Some("charge_card"));
        assert_eq!(name(Stock::take), Some("take"));
        assert_eq!(name_of_type::<Stock<String>>(), "Stock");
        assert_eq!(name(|| ()), None);
        assert_eq!(name(drop::<String>), None);
        assert_eq!(name(String::new as fn() -> String), None);
    }
}
