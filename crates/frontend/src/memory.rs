//! Counts the memory of messages that are being received or processed. [`crate::admission`] reserves it.
//!
//! ```text
//! 0                                               3/4                 all
//! ├── starts, events and signals ──────────────────┼───────────────────┤
//! ├── completions of work items, and all other calls ──────────────────┤
//! ```
//!
//! Starts, events and signals are rejected when they do not fit. A task hub may use three quarters of what the other
//! hubs leave free. A single hub can therefore use three quarters, two hubs three sevenths each, and there is always
//! some memory left for another one.
//!
//! Other calls wait for memory in the order of their arrival. They may use all of it, so that workers can complete
//! their items even if clients use up their part.
//!
//! HTTP request bodies come out of the clients' part, and can take at most a quarter of the total. Slow HTTP clients
//! therefore cannot starve SDK calls.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Smaller messages are not counted, because the queues behind the calls have limits of their own.
pub(crate) const SMALL_BYTES: u32 = 4 << 10;

/// The metric that counts calls rejected for lack of memory.
pub(crate) const REJECTED: &str = "longhaul_memory_refused_total";

/// The memory for messages on one node.
#[derive(Debug)]
pub struct MessageMemory {
    bytes_max: u64,
    accounts: Mutex<Accounts>,
}

#[derive(Debug, Default)]
struct Accounts {
    /// Bytes of all messages.
    used: u64,
    /// Bytes of starts, events and signals, by task hub.
    hubs: HashMap<String, u64>,
    /// Bytes of HTTP request bodies.
    bodies: u64,
    /// Number of messages that have arrived completely. Their memory is released without further data from a client.
    arrived: usize,
    /// The waiting calls, oldest first.
    queue: BTreeMap<u64, Waiter>,
    next_in_queue: u64,
}

/// Memory of one message. It is released when this is dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    memory: Arc<MessageMemory>,
    /// The task hub whose share it uses, if the message is a start, an event or a signal.
    hub: Option<String>,
    bytes: u64,
    has_arrived: bool,
    /// Its number in the queue, if it had to wait. It holds no memory while the queue has this number.
    ticket: Option<u64>,
}

/// The memory reserved for one HTTP request body. It is released when this is dropped.
///
/// A body never counts as arrived. Its handler may call the SDK service, and that call must not wait for the body's memory.
#[derive(Debug)]
pub struct BodyPermit {
    memory: Arc<MessageMemory>,
    bytes: Mutex<u64>,
}

/// A task hub has no memory left for another message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HubFull {
    /// Its name as the call has it, in lower case.
    pub(crate) hub: String,
    /// Bytes that it may use now.
    pub(crate) bytes_max: u64,
}

/// A call that waits for memory.
#[derive(Debug)]
struct Waiter {
    bytes: u64,
    granted: oneshot::Sender<()>,
}

impl MessageMemory {
    /// Creates the memory for messages of `bytes_max` bytes in total.
    #[must_use]
    pub fn new(bytes_max: u64) -> Arc<Self> {
        Arc::new(Self {
            bytes_max,
            accounts: Mutex::default(),
        })
    }

    /// Returns how many bytes messages may take.
    #[must_use]
    pub fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    /// Returns how many bytes messages take now.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.accounts.lock().used
    }

    /// Takes memory for a start, an event or a signal of a task hub.
    pub(crate) fn take(self: &Arc<Self>, hub: &str, bytes: u64) -> Result<Permit, HubFull> {
        let mut accounts = self.accounts.lock();
        accounts.take_share(hub, 0, bytes, self.bytes_max)?;
        drop(accounts);
        Ok(Permit {
            memory: self.clone(),
            hub: Some(hub.to_owned()),
            bytes,
            has_arrived: false,
            ticket: None,
        })
    }

    /// Takes memory for any other call. Waits until it is free, and until all earlier calls have theirs.
    pub(crate) async fn wait_for(self: Arc<Self>, bytes: u64) -> Permit {
        let queued = self.accounts.lock().take_or_enqueue(bytes, self.bytes_max);
        let (ticket, granted) = queued.unzip();
        let permit = Permit {
            memory: self,
            hub: None,
            bytes,
            has_arrived: false,
            ticket,
        };
        if let Some(granted) = granted {
            granted.await.expect("only its own permit cancels a waiter");
            let memory = &permit.memory;
            memory.accounts.lock().grant(memory.bytes_max);
        }
        permit
    }
}

impl Accounts {
    /// Returns how many bytes are left for starts, events, signals and HTTP request bodies.
    fn free_for_clients(&self, bytes_max: u64) -> u64 {
        let of_clients = self.hubs.values().sum::<u64>() + self.bodies;
        (bytes_max / 4 * 3)
            .saturating_sub(of_clients)
            .min(bytes_max.saturating_sub(self.used))
    }

    /// Takes `bytes` more for a message that already has `held`. The message may exceed its task hub's share if no other
    /// start, event or signal is in progress.
    fn take_share(
        &mut self,
        hub: &str,
        held: u64,
        bytes: u64,
        bytes_max: u64,
    ) -> Result<(), HubFull> {
        let own = self.hubs.get(hub).copied().unwrap_or(0);
        let share = (self.free_for_clients(bytes_max) + own) / 4 * 3;
        let is_alone = self.hubs.values().sum::<u64>() == held;
        let may_exceed = is_alone && (held + bytes <= bytes_max || self.used == 0);
        if own + bytes > share && !may_exceed {
            return Err(HubFull {
                hub: hub.to_owned(),
                bytes_max: share,
            });
        }
        *self.hubs.entry(hub.to_owned()).or_default() += bytes;
        self.used += bytes;
        Ok(())
    }

    /// Returns whether the next call in line may take this much memory.
    ///
    /// The message is also admitted if it does not fit, but no other message has arrived completely. In this case,
    /// memory is only released after clients send more, and flow control may keep them from it because of data that is
    /// waiting here.
    fn admits(&self, bytes: u64, bytes_max: u64) -> bool {
        self.used + bytes <= bytes_max || self.arrived == 0
    }

    /// Takes memory if that is possible now. Otherwise returns a number in the queue, and the signal that the memory is granted.
    fn take_or_enqueue(
        &mut self,
        bytes: u64,
        bytes_max: u64,
    ) -> Option<(u64, oneshot::Receiver<()>)> {
        if self.queue.is_empty() && self.admits(bytes, bytes_max) {
            self.used += bytes;
            return None;
        }
        let (granted, signal) = oneshot::channel();
        let ticket = self.next_in_queue;
        self.next_in_queue += 1;
        self.queue.insert(ticket, Waiter { bytes, granted });
        Some((ticket, signal))
    }

    /// Grants memory to the first waiters, and wakes only those. Stops after a grant that exceeds the limit: that waiter calls
    /// this again when it runs, by which time another message may have arrived.
    fn grant(&mut self, bytes_max: u64) {
        while let Some((_, next)) = self.queue.first_key_value()
            && self.admits(next.bytes, bytes_max)
            && let Some((_, waiter)) = self.queue.pop_first()
        {
            self.used += waiter.bytes;
            // If the call is being canceled, its permit releases the memory.
            let _ = waiter.granted.send(());
            if self.used > bytes_max {
                break;
            }
        }
    }
}

impl Permit {
    /// Records that the message has arrived completely.
    pub(crate) fn arrived(&mut self) {
        if !std::mem::replace(&mut self.has_arrived, true) {
            self.memory.accounts.lock().arrived += 1;
        }
    }

    /// Takes more memory if the uncompressed message has more than the reserved bytes. Fails only for a message that
    /// uses a task hub's share.
    pub(crate) fn grow_to(&mut self, bytes: u64) -> Result<(), HubFull> {
        let more = bytes.saturating_sub(self.bytes);
        let mut accounts = self.memory.accounts.lock();
        match &self.hub {
            Some(hub) => accounts.take_share(hub, self.bytes, more, self.memory.bytes_max)?,
            None => accounts.used += more,
        }
        self.bytes += more;
        Ok(())
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut accounts = self.memory.accounts.lock();
        let waiter = self.ticket.and_then(|it| accounts.queue.remove(&it));
        if waiter.is_none() {
            accounts.used -= self.bytes;
        }
        accounts.arrived -= usize::from(self.has_arrived);
        if let Some(hub) = &self.hub
            && let Some(used) = accounts.hubs.get_mut(hub)
        {
            *used -= self.bytes;
            if *used == 0 {
                accounts.hubs.remove(hub);
            }
        }
        accounts.grant(self.memory.bytes_max);
    }
}

impl BodyPermit {
    /// Creates a permit that holds no memory yet.
    #[must_use]
    pub fn new(memory: Arc<MessageMemory>) -> Self {
        Self {
            memory,
            bytes: Mutex::new(0),
        }
    }

    /// Reserves memory for a body of `bytes` in total, and returns whether it was available.
    ///
    /// A body that is larger than the quarter for all bodies takes exactly that quarter, so only one is admitted at a time.
    #[must_use]
    pub fn grow_to(&self, bytes: u64) -> bool {
        let bytes_max = self.memory.bytes_max;
        let for_bodies = bytes_max / 4;
        let mut held = self.bytes.lock();
        let more = bytes.min(for_bodies).saturating_sub(*held);
        if more == 0 || bytes < u64::from(SMALL_BYTES) {
            return true;
        }
        let mut accounts = self.memory.accounts.lock();
        let free = accounts
            .free_for_clients(bytes_max)
            .min(for_bodies - accounts.bodies);
        if more > free && accounts.bodies > *held {
            metrics::counter!(REJECTED).increment(1);
            return false;
        }
        accounts.bodies += more;
        accounts.used += more;
        *held += more;
        true
    }

    /// Releases the reserved memory.
    pub fn release(&self) {
        let held = std::mem::take(&mut *self.bytes.lock());
        if held > 0 {
            let mut accounts = self.memory.accounts.lock();
            accounts.bodies -= held;
            accounts.used -= held;
            accounts.grant(self.memory.bytes_max);
        }
    }
}

impl Drop for BodyPermit {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_hub_alone_has_most_and_leaves_something_for_others() {
        let memory = MessageMemory::new(1_600);
        // Three quarters of the 1,200 that are for starts, events and signals.
        let nine: Vec<_> = (0..9).map(|_| memory.take("orders", 100)).collect();
        assert!(nine.iter().all(Result::is_ok));
        let full = memory.take("orders", 100).expect_err("full");
        assert_eq!((full.hub.as_str(), full.bytes_max), ("orders", 900));
        let other = memory.take("audit", 200).expect("room for another hub");
        assert_eq!(memory.used(), 1_100);
        drop((nine, other));
        assert_eq!(memory.used(), 0);
        assert!(memory.accounts.lock().hubs.is_empty());
    }

    #[test]
    fn a_message_larger_than_everything_gets_through_alone() {
        let memory = MessageMemory::new(100);
        let large = memory.take("orders", 1_000).expect("alone");
        memory.take("audit", 1).expect_err("no room beside it");
        drop(large);
        memory.take("audit", 1).expect("room again");
    }

    #[tokio::test]
    async fn completions_wait_for_room_in_their_order() {
        let memory = MessageMemory::new(100);
        let mut first = memory.clone().wait_for(80).await;
        first.arrived();
        let mut second = Box::pin(memory.clone().wait_for(50));
        assert!(second.as_mut().now_or_never().is_none());
        let mut third = Box::pin(memory.clone().wait_for(10));
        assert!(
            third.as_mut().now_or_never().is_none(),
            "not before the second"
        );
        drop(first);
        let second = second.await;
        drop((third.await, second));
        assert_eq!(memory.used(), 0);
    }

    #[tokio::test]
    async fn a_call_that_stops_waiting_does_not_block_others() {
        let memory = MessageMemory::new(100);
        let mut first = memory.clone().wait_for(80).await;
        first.arrived();
        let mut second = Box::pin(memory.clone().wait_for(50));
        assert!(second.as_mut().now_or_never().is_none());
        let third = tokio::spawn(memory.clone().wait_for(10));
        tokio::task::yield_now().await;
        drop(second);
        third.await.expect("let in");
    }

    #[tokio::test]
    async fn a_call_does_not_queue_behind_waiters_that_only_have_to_wake_up() {
        let memory = MessageMemory::new(100);
        let mut first = memory.clone().wait_for(100).await;
        first.arrived();
        let mut asleep = [30, 30].map(|bytes| Box::pin(memory.clone().wait_for(bytes)));
        assert!(asleep.iter_mut().all(|it| it.now_or_never().is_none()));
        drop(first);
        let later = memory.clone().wait_for(30).now_or_never();
        assert!(later.is_some());
        assert_eq!(memory.used(), 90);
        drop(asleep);
        assert_eq!(memory.used(), 30, "canceled calls release their grants");
    }

    #[tokio::test]
    async fn a_release_does_not_admit_all_oversized_waiters() {
        let memory = MessageMemory::new(100);
        let mut first = memory.clone().wait_for(100).await;
        first.arrived();
        let mut waiters = [200; 3].map(|bytes| Box::pin(memory.clone().wait_for(bytes)));
        assert!(waiters.iter_mut().all(|it| it.now_or_never().is_none()));
        drop(first);
        assert_eq!(memory.used(), 200);
        let permits = waiters.map(|it| it.now_or_never());
        assert!(permits.iter().all(Option::is_some));
    }

    #[tokio::test]
    async fn nothing_waits_for_messages_that_may_never_arrive() {
        let memory = MessageMemory::new(100);
        let half_there = memory.clone().wait_for(80).await;
        let other = memory.clone().wait_for(80).await;
        assert_eq!(memory.used(), 160);
        drop((half_there, other));
    }

    #[tokio::test]
    async fn an_oversized_start_is_not_received_beside_another_message() {
        let memory = MessageMemory::new(100);
        let _result = memory.clone().wait_for(200).await;
        memory.take("orders", 200).expect_err("both are oversized");
    }

    #[test]
    fn a_lone_start_may_exceed_its_share_but_not_the_total() {
        let memory = MessageMemory::new(100);
        let mut start = memory.take("orders", 90).expect("alone");
        start.grow_to(0).expect("still alone when it has arrived");
        start.grow_to(101).expect_err("more than the total");
    }

    #[test]
    fn a_huge_http_body_leaves_room_for_sdk_calls() {
        let memory = MessageMemory::new(160_000);
        let huge = BodyPermit::new(memory.clone());
        assert!(huge.grow_to(1_000_000));
        let other = BodyPermit::new(memory.clone());
        assert!(other.grow_to(100));
        assert!(!other.grow_to(5_000));
        let mut starts = [30_000; 2].map(|bytes| memory.take("orders", bytes).expect("room"));
        starts[0].arrived();
        let result = memory.clone().wait_for(60_000).now_or_never();
        assert!(result.is_some());
        let mut waiting = Box::pin(memory.clone().wait_for(40_000));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(huge);
        assert!(waiting.now_or_never().is_some());
        drop((starts, result));
        assert_eq!(memory.used(), 0);
    }

    #[test]
    fn what_is_unpacked_counts_as_it_is_in_memory() {
        let memory = MessageMemory::new(1_600);
        let beside = memory.take("audit", 1).expect("room");
        let mut packed = memory.take("orders", 10).expect("room");
        packed.grow_to(500).expect("room");
        assert_eq!(memory.used(), 501);
        packed.grow_to(5_000).expect_err("more than there is");
        drop((beside, packed));
        assert_eq!(memory.used(), 0);
    }
}
