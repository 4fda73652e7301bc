//! Receives the signals that are forwarded to the command.

use std::io;

use rustix::process::Signal;
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;

const FORWARDED: [Signal; 6] = [
    Signal::HUP,
    Signal::INT,
    Signal::QUIT,
    Signal::TERM,
    Signal::USR1,
    Signal::USR2,
];

/// The `si_code` of a signal that the kernel has sent, see sigaction(2).
const SI_KERNEL: i32 = 0x80;

/// A listener for the forwarded signals, which no longer end this process.
pub(super) struct Signals(SignalsInfo<WithRawSiginfo>);

pub(super) struct Received {
    pub(super) signal: Signal,
    /// Whether a key such as Ctrl-C caused it. The terminal has then sent it to the command too, and a second one would
    /// interrupt the command's cleanup.
    pub(super) is_from_keyboard: bool,
}

impl Signals {
    /// Starts to listen. Ignored signals, such as SIGHUP under `nohup`, stay ignored, so that the command inherits this.
    pub(super) fn listen() -> io::Result<Self> {
        let ignored = ignored_signals().unwrap_or(0);
        let numbers = FORWARDED.map(Signal::as_raw).into_iter();
        SignalsInfo::new(numbers.filter(|number| ignored & (1 << (number - 1)) == 0)).map(Self)
    }

    /// Returns the signals that have arrived since the last call, without waiting.
    pub(super) fn received(&mut self) -> impl Iterator<Item = Received> {
        self.0.pending().filter_map(|info| {
            let signal = Signal::from_named_raw(info.si_signo)?;
            let has_key = signal == Signal::INT || signal == Signal::QUIT;
            Some(Received {
                signal,
                is_from_keyboard: has_key && info.si_code == SI_KERNEL,
            })
        })
    }
}

/// Returns a mask in which bit N - 1 is set if this process ignores signal N.
fn ignored_signals() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|it| it.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}
