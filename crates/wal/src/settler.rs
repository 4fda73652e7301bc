//! Syncs the watermark on a thread of its own, so that no batch waits for that.

use std::io;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use crate::queue::lock;
use crate::wal::Shared;
use crate::watermark::{Mark, Watermark};

/// The thread. Dropping this waits until it has synced the last mark.
#[derive(Debug)]
pub(crate) struct Settler {
    /// The mark that is synced next.
    newest: Arc<Mutex<Option<Mark>>>,
    /// `None` while this is dropped.
    thread: Option<(SyncSender<()>, JoinHandle<()>)>,
}

impl Settler {
    pub(crate) fn start(watermark: Watermark, shared: Arc<Shared>) -> io::Result<Settler> {
        let (wake, woken) = sync_channel(1);
        let newest: Arc<Mutex<Option<Mark>>> = Arc::default();
        let next = newest.clone();
        let settle = move || {
            for () in woken {
                let mark = lock(&next).take().filter(|_| shared.fault().is_none());
                match mark.map(|mark| watermark.settle_earlier(&mark)) {
                    Some(Ok(())) => shared.watermark_synced(),
                    Some(Err(error)) => drop(shared.fail(error.into())),
                    None => {}
                }
            }
        };
        let thread = std::thread::Builder::new().name("wal-watermark".into());
        let thread = Some((wake, thread.spawn(settle)?));
        Ok(Settler { newest, thread })
    }

    /// Has the mark synced, or a later one.
    pub(crate) fn settle(&self, mark: Mark) {
        *lock(&self.newest) = Some(mark);
        if let Some((wake, _)) = &self.thread {
            // Fails if the thread has been woken already.
            let _ = wake.try_send(());
        }
    }
}

impl Drop for Settler {
    fn drop(&mut self) {
        if let Some((wake, thread)) = self.thread.take() {
            drop(wake);
            // Only a hook can panic, after the log has failed.
            let _ = thread.join();
        }
    }
}
