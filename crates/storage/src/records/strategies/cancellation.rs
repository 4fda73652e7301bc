//! Random cancellations.

use longhaul_engine::cancel::{Advance, Cancellation, Phase, Request, RetryWatch, Step};
use proptest::collection::{btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::{any_execution, any_instance_key, any_text, any_timestamp, payload};

pub(super) fn any_request() -> impl Strategy<Value = Request> {
    (payload(), any::<bool>()).prop_map(|(reason, force)| Request { reason, force })
}

prop_compose! {
    pub(super) fn any_cancellation()(
        (requested_at, request, caller) in (any_timestamp(), any_request(), option::of(any_text())),
        phase in select(vec![
            Phase::Requested, Phase::Postponed, Phase::Stopping, Phase::Delivered, Phase::CleaningUp, Phase::Ignored, Phase::Deferred,
        ]),
        (stopped_through, unread, has_failed_calls) in any::<(Option<u64>, u32, bool)>(),
        spared in btree_set(any::<u64>(), 0..3),
        retry_watch in select(vec![RetryWatch::Off, RetryWatch::On, RetryWatch::Due]),
    ) -> Box<Cancellation> {
        Box::new(Cancellation { requested_at, request, caller, phase, stopped_through, spared, unread, has_failed_calls, retry_watch })
    }
}

pub(super) fn any_advance() -> impl Strategy<Value = Box<Advance>> {
    let (ids, seqs) = (|| vec(any::<i32>(), 0..3), || vec(any::<u64>(), 0..3));
    let step = prop_oneof![
        seqs().prop_map(|spared| Step::Stop { spared }),
        ids().prop_map(|timers| Step::Postpone { timers }),
        Just(Step::Defer),
        (ids(), vec(any_text(), 0..3)).prop_map(|(kept, replies)| Step::Deliver { kept, replies }),
        (ids(), any::<bool>()).prop_map(|(timers, watches)| Step::Proceed { timers, watches }),
    ];
    let parts = (any_instance_key(), any_execution(), any::<u64>(), step);
    parts.prop_map(|(key, execution, turn, step)| {
        Box::new(Advance {
            key,
            execution,
            turn,
            step,
        })
    })
}
