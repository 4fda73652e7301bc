//! Follows the work that becomes ready for one profile of another node.
//!
//! After a poll, the next item that the profile accepts causes a notice, or is pushed if the node has given credit. Later items
//! cause none before the next poll, unless they have an earlier priority, or pass the work of larger tenants.
//!
//! While work stays queued and the node does not poll, the notice is repeated. The exception is a node whose last poll was rejected.
//! It knows of the work, and its other streams claim without a notice. So it gets one only when a rejection has ended.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use longhaul_limiter::Priority;
use parking_lot::Mutex;

use super::NOTICES;
use super::credit::Credits;
use super::notices::Notices;
use crate::claims::messages::{ByKind, Notice, PollSeq};
use crate::claims::transport::LinkId;
use crate::eligibility::Work;
use crate::worker_streams::WaitingWork;
use crate::{Class, Profile, StreamState, WorkKind};

/// See the [module](self).
pub(crate) struct Subscription {
    pub(super) caller: LinkId,
    /// Number of the profile on its node.
    number: u64,
    pub(crate) profile: Profile,
    pub(super) credits: Credits,
    notices: Arc<Notices>,
    /// Whether the node has to be notified.
    looking: ByKind<AtomicBool>,
    /// Whether the last claim got fewer items than it asked for.
    unfilled: ByKind<AtomicBool>,
    /// Number of the node's streams that had a free slot at the last claim.
    streams: ByKind<AtomicU32>,
    /// The largest such number for activities since the last notice. A single claim misses the streams that have reserved their
    /// slots for claims of their own.
    fan_out_streams: AtomicU32,
    /// Whether no claim of activities has followed the last notice of them.
    is_notified_of_activities: AtomicBool,
    /// The number of the first priority here, as far as the node knows it.
    priorities: ByKind<AtomicU32>,
    /// Whether work that passes has become ready since the last poll or notice.
    passes: ByKind<AtomicBool>,
    /// Whether work in a task queue has become ready since the last notice. Its notice is [sent twice](super::second_notices).
    has_task_queue: ByKind<AtomicBool>,
    polls: AtomicU64,
    /// The number of the last poll or notice.
    latest: ByKind<AtomicU64>,
    repetitions: Mutex<ByKind<Repetition>>,
}

/// Decides whether a notice is repeated.
#[derive(Default)]
struct Repetition {
    /// The last poll or notice before the last call of [`Subscription::repeat_notice`].
    seen: PollSeq,
    /// The last poll that was rejected.
    rejection: Option<PollSeq>,
    /// The streams of such polls. They may not claim again without a notice.
    rejected: Vec<Weak<StreamState>>,
}

impl Subscription {
    pub(super) fn new(
        caller: LinkId,
        number: u64,
        profile: Profile,
        notices: Arc<Notices>,
    ) -> Self {
        Self {
            caller,
            number,
            profile,
            credits: Credits::default(),
            notices,
            looking: Default::default(),
            unfilled: Default::default(),
            streams: [1; 3].map(AtomicU32::new),
            fan_out_streams: AtomicU32::new(1),
            is_notified_of_activities: AtomicBool::new(false),
            priorities: [Priority::DEFAULT.number(); 3].map(AtomicU32::new),
            passes: Default::default(),
            has_task_queue: Default::default(),
            polls: AtomicU64::new(0),
            latest: Default::default(),
            repetitions: Mutex::default(),
        }
    }

    /// Records a claim, and how many of the node's streams have a free slot.
    pub(super) fn note_claim(&self, kind: WorkKind, streams: u32) {
        self.streams[kind as usize].store(streams.max(1), Ordering::Relaxed);
        self.unfilled[kind as usize].store(true, Ordering::Relaxed);
        if kind == WorkKind::Activity {
            if self
                .is_notified_of_activities
                .swap(false, Ordering::Relaxed)
            {
                self.fan_out_streams.store(1, Ordering::Relaxed);
            }
            self.fan_out_streams.fetch_max(streams, Ordering::Relaxed);
        }
    }

    /// Records that a poll has filled all its slots.
    pub(super) fn note_filled(&self, kind: WorkKind) {
        self.unfilled[kind as usize].store(false, Ordering::Relaxed);
    }

    /// Returns the number of the node's streams that share the ready items: none if its last claim was filled.
    pub(crate) fn unfilled_streams(&self, kind: WorkKind) -> u32 {
        let is_unfilled = self.unfilled[kind as usize].load(Ordering::Relaxed);
        u32::from(is_unfilled) * self.streams[kind as usize].load(Ordering::Relaxed)
    }

    /// Returns the number of the node's streams that share a long [fan-out](crate::fan_out).
    pub(crate) fn fan_out_streams(&self) -> u32 {
        let is_unfilled = self.unfilled[WorkKind::Activity as usize].load(Ordering::Relaxed);
        u32::from(is_unfilled) * self.fan_out_streams.load(Ordering::Relaxed)
    }

    /// Returns whether the profile accepts work that is ready, and records what its notice needs.
    pub(crate) fn note_ready(&self, kind: WorkKind, class: &Class) -> bool {
        let admits = self.profile.admits(kind, class);
        if admits && class.queue.is_some() {
            self.has_task_queue[kind as usize].store(true, Ordering::Relaxed);
        }
        admits
    }

    /// Notifies the node of new work if it waits for work of this class. Returns whether it waits, and its streams
    /// are certain to get the work.
    pub(crate) fn wake(self: &Arc<Self>, kind: WorkKind, class: &Class) -> bool {
        if !self.note_ready(kind, class) {
            return false;
        }
        let is_looking = self.looking[kind as usize].swap(false, Ordering::SeqCst);
        let passes = class.passes && class.priority <= self.priority(kind);
        let has_news = is_looking || passes || class.priority < self.priority(kind);
        if has_news {
            self.set_priority(kind, class.priority);
            self.passes[kind as usize].fetch_or(passes, Ordering::Relaxed);
            self.notify(kind);
        }
        has_news && self.profile.may_take(Work::for_best_fit(kind, class))
    }

    fn priority(&self, kind: WorkKind) -> Priority {
        Priority::new(self.priorities[kind as usize].load(Ordering::Relaxed)).unwrap_or_default()
    }

    pub(super) fn set_priority(&self, kind: WorkKind, priority: Priority) {
        self.priorities[kind as usize].store(priority.number(), Ordering::Relaxed);
    }

    /// Lets the work be pushed if there is credit, and sends a notice otherwise. Does not block, because a partition may be locked.
    fn notify(self: &Arc<Self>, kind: WorkKind) {
        if self.credits.has(kind) {
            self.notices.add_push(self, kind);
        } else {
            self.send_ready(kind);
        }
    }

    fn send_ready(self: &Arc<Self>, kind: WorkKind) {
        if kind == WorkKind::Activity {
            self.is_notified_of_activities
                .store(true, Ordering::Relaxed);
        }
        let notice = Notice::Ready {
            profile: self.number,
            kind,
            poll: self.next_poll(kind),
            priority: self.priority(kind),
            passes: self.passes[kind as usize].swap(false, Ordering::Relaxed),
        };
        if self.has_task_queue[kind as usize].swap(false, Ordering::Relaxed) {
            let subscription = Arc::downgrade(self);
            self.notices.second.add(subscription, notice.clone());
        }
        self.send(notice);
    }

    /// Sends a notice of work again, unless a poll or another notice has followed it.
    pub(super) fn send_again(&self, notice: Notice) {
        if matches!(notice, Notice::Ready { kind, poll, .. } if poll == self.latest(kind)) {
            self.send(notice);
        }
    }

    fn send(&self, notice: Notice) {
        metrics::counter!(NOTICES, "content" => "ready").increment(1);
        self.notices.transport.notify(self.caller, notice);
    }

    fn latest(&self, kind: WorkKind) -> PollSeq {
        PollSeq(self.latest[kind as usize].load(Ordering::Relaxed))
    }

    /// Notifies the node, whether it waits for work or not.
    pub(super) fn wake_anyway(self: &Arc<Self>, kind: WorkKind) {
        self.looking[kind as usize].store(false, Ordering::SeqCst);
        self.notify(kind);
    }

    pub(crate) fn is_looking(&self, kind: WorkKind) -> bool {
        self.looking[kind as usize].load(Ordering::SeqCst)
    }

    pub(crate) fn wake_if_looking(self: &Arc<Self>, kind: WorkKind) -> bool {
        let is_looking = self.looking[kind as usize].swap(false, Ordering::SeqCst);
        if is_looking {
            self.notify(kind);
        }
        is_looking
    }

    /// Announces a poll. Must be called before the poll, so that the node is notified of work that becomes ready
    /// later.
    ///
    /// The number is drawn before the poll is announced. So a poll with a smaller number than a notice may have missed
    /// the work of that notice, and a poll with a larger number has seen it.
    pub(super) fn announce_poll(&self, kind: WorkKind) -> PollSeq {
        let poll = self.next_poll(kind);
        self.passes[kind as usize].store(false, Ordering::Relaxed);
        self.looking[kind as usize].store(true, Ordering::SeqCst);
        self.unfilled[kind as usize].store(true, Ordering::Relaxed);
        poll
    }

    fn next_poll(&self, kind: WorkKind) -> PollSeq {
        let poll = self.polls.fetch_add(1, Ordering::SeqCst) + 1;
        self.latest[kind as usize].fetch_max(poll, Ordering::Relaxed);
        PollSeq(poll)
    }

    /// Records that a poll has found work that only other streams may take.
    pub(super) fn note_rejection(&self, kind: WorkKind, poll: PollSeq, stream: &Arc<StreamState>) {
        let (repetition, stream) = (
            &mut self.repetitions.lock()[kind as usize],
            Arc::downgrade(stream),
        );
        repetition.rejection = repetition.rejection.max(Some(poll));
        repetition
            .rejected
            .retain(|it| it.strong_count() > 0 && !it.ptr_eq(&stream));
        repetition.rejected.push(stream);
    }

    /// Sends a notice of work that stays queued, unless there has been a poll or a notice since the last call.
    pub(crate) fn repeat_notice(self: &Arc<Self>, kind: WorkKind, work: &[WaitingWork]) {
        let latest = self.latest(kind);
        let repetition = &mut self.repetitions.lock()[kind as usize];
        if std::mem::replace(&mut repetition.seen, latest) != latest {
            return;
        }
        let is_news = |work: &WaitingWork| {
            let mut rejected = repetition.rejected.iter().filter_map(Weak::upgrade);
            repetition.rejection != Some(latest) || rejected.any(|it| work.is_for(&it))
        };
        let news = work.iter().filter(|it| {
            it.suits(&self.profile) && is_news(it) && self.note_ready(kind, &it.class)
        });
        if let Some(priority) = news.map(|it| it.class.priority).min() {
            self.set_priority(kind, priority);
            self.looking[kind as usize].store(false, Ordering::SeqCst);
            // Never a push, because the credit may be that of a rejected stream.
            self.send_ready(kind);
        }
    }
}
