//! Notices panics of all tasks, because the runtime continues after a panic as if nothing had happened.

use std::cell::RefCell;
use std::panic;
use std::sync::Once;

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

/// Reports the first panic on this thread as a broken promise.
pub(crate) fn report(world: &World) {
    if let Some(panicked) = FIRST.with_borrow(Clone::clone) {
        world.broken("nothing panics", panicked);
    }
}
