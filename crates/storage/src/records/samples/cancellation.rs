//! Samples of cancellations.

use bytes::Bytes;
use longhaul_engine::cancel::{Advance, Cancellation, Phase, Request, RetryWatch, Step};
use longhaul_engine::message::{Message, MessageBody};
use longhaul_engine::{Command, Instance};

use super::{at, execution, key, plain_instance};

fn request() -> Request {
    Request {
        reason: Some(Bytes::from_static(b"withdrawn")),
        force: true,
    }
}

pub(crate) fn instance() -> Instance {
    let cancellation = Cancellation {
        requested_at: at(9),
        request: request(),
        caller: Some("ada".into()),
        phase: Phase::CleaningUp,
        stopped_through: Some(7),
        spared: [2, 5].into(),
        unread: 3,
        has_failed_calls: true,
        retry_watch: RetryWatch::Due,
    };
    Instance {
        cancellation: Some(Box::new(cancellation)),
        ..plain_instance()
    }
}

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let advance = |step| {
        Command::AdvanceCancellation(Box::new(Advance {
            key: key("order"),
            execution: execution(1),
            turn: 4,
            step,
        }))
    };
    let body = MessageBody::Cancel {
        request: request(),
        child_of: (key("order").id, execution(2), 3),
    };
    vec![
        (
            "command-cancel",
            Command::Cancel {
                key: key("order"),
                request: request(),
            },
        ),
        (
            "command-cancel-child",
            Command::Send(Box::new(Message {
                target: key("order"),
                body,
            })),
        ),
        (
            "command-cancel-stop",
            advance(Step::Stop { spared: vec![2] }),
        ),
        (
            "command-cancel-postpone",
            advance(Step::Postpone { timers: vec![3] }),
        ),
        ("command-cancel-defer", advance(Step::Defer)),
        (
            "command-cancel-deliver",
            advance(Step::Deliver {
                kept: vec![2],
                replies: vec!["request".into()],
            }),
        ),
        (
            "command-cancel-proceed",
            advance(Step::Proceed {
                timers: vec![9],
                watches: true,
            }),
        ),
    ]
}
