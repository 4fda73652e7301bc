//! Blocks outgoing TCP connections by port, with Landlock.
//!
//! A Landlock ruleset applies to the calling thread and to the processes that it starts, and cannot be lifted. Each one is
//! therefore applied on a thread of its own.

use std::collections::BTreeSet;
use std::{io, panic, thread};

/// Returns whether the kernel can block connections.
pub(super) fn is_supported() -> bool {
    on_own_thread(|| allow_only([])).is_ok()
}

/// Calls `run` on a thread that can connect to every port except `ports`.
pub(super) fn without_ports<T: Send>(
    ports: &BTreeSet<u16>,
    run: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    on_own_thread(|| {
        // Landlock has no rules that deny.
        allow_only((0..=u16::MAX).filter(|port| !ports.contains(port)))?;
        run()
    })
}

fn on_own_thread<T: Send>(run: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let joined = thread::Builder::new().spawn_scoped(scope, run)?.join();
        joined.unwrap_or_else(|payload| panic::resume_unwind(payload))
    })
}

#[cfg(target_os = "linux")]
fn allow_only(ports: impl IntoIterator<Item = u16>) -> io::Result<()> {
    use landlock::{
        AccessNet, CompatLevel, Compatible, NetPort, Ruleset, RulesetAttr, RulesetCreatedAttr,
        RulesetError,
    };

    let rule = |port| Ok::<_, RulesetError>(NetPort::new(port, AccessNet::ConnectTcp));
    Ruleset::default()
        .set_compatibility(CompatLevel::HardRequirement)
        .handle_access(AccessNet::ConnectTcp)
        .and_then(Ruleset::create)
        .and_then(|ruleset| ruleset.add_rules(ports.into_iter().map(rule)))
        .and_then(|ruleset| ruleset.restrict_self())
        .map(drop)
        .map_err(|error| io::Error::other(format!("cannot block connections to servers: {error}")))
}

#[cfg(not(target_os = "linux"))]
fn allow_only(_: impl IntoIterator<Item = u16>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
