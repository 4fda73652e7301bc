//! Notices panics of all tasks, because the runtime continues after a panic as if nothing had happened.

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use tokio::runtime::Runtime;

use crate::world::World;

thread_local! {
    static FIRST: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Forgets the panic seen on this thread. From now on panics are recorded.
pub(crate) fn watch() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            FIRST.with_borrow_mut(|first| {
                first.get_or_insert_with(|| info.to_string());
            });
            usual(info);
        }));
    });
    FIRST.set(None);
}

/// Runs a future to its end. Returns `None` if it panics, as a node can while it replays its log, and leaves that to [`report`].
pub(crate) fn block_on<T>(runtime: &Runtime, future: impl Future<Output = T>) -> Option<T> {
    panic::catch_unwind(AssertUnwindSafe(|| runtime.block_on(future))).ok()
}

/// Reports the first panic on this thread as a broken promise.
pub(crate) fn report(world: &World) {
    if let Some(panicked) = FIRST.with_borrow(Clone::clone) {
        world.broken("nothing panics", panicked);
    }
}
