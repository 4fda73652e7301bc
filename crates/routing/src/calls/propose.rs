//! Proposes commands.

use longhaul_engine::rewind::Obstacle;
use longhaul_engine::{Command, EventObstacle, Reply, Status, split};
use longhaul_partition::purge_targets;
use longhaul_proto::routing::v1 as wire;
use longhaul_proto::routing::v1::reply::not_raised::Obstacle as EventObstacleBody;
use longhaul_proto::routing::v1::reply::not_rewound::Obstacle as ObstacleBody;
use longhaul_storage::records;
use longhaul_types::HashRange;
use wire::reply::{self as p, Reply as ReplyBody};

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{required, status};
use crate::errors::{Failure, ProposeError};
use crate::idempotency;
use crate::partition_client::PartitionClient;

impl PartitionClient {
    /// Proposes a command and waits until it has been applied.
    ///
    /// # Errors
    /// [`ProposeError`] says whether the command may have had an effect.
    pub async fn propose(&self, mut command: Command) -> Result<Reply, ProposeError> {
        // A split that begins later is in the log after this command, but could come between the batches of a purge.
        let is_one_batch = purge_targets(&mut command).is_none_or(|it| it.len() <= 1);
        if let Some(partition) = self.alone().filter(|it| is_one_batch && !it.is_splitting())
            && split::range_of(&command)
                .is_none_or(|keys| partition.halvings() == 0 || partition.range().covers(keys))
        {
            return Ok(partition.propose(command).await?);
        }
        let command = idempotency::with_request_id(command, &*self.router.0.randomness);
        Ok(self.call(Propose(command)).await?)
    }
}

/// Commits and applies a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Propose(pub(crate) Command);

impl Call for Propose {
    type Reply = Reply;
    type Message = longhaul_proto::storage::v1::Command;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        Ok(leader.partition.propose_in_batches(self.0).await?)
    }

    fn keys(&self) -> Option<HashRange> {
        split::range_of(&self.0)
    }

    fn for_half(&self, half: HashRange) -> Self {
        let mut command = self.0.clone();
        if let Some(targets) = purge_targets(&mut command) {
            targets.retain(|it| half.covers(it.key.hashed()));
        }
        Self(command)
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        match (lower, upper) {
            (
                Reply::Purged { count, live },
                Reply::Purged {
                    count: more,
                    live: more_live,
                },
            ) => Reply::Purged {
                count: count + more,
                live: live + more_live,
            },
            (Reply::Done, other) | (other, _) => other,
        }
    }

    fn encode(&self) -> Request {
        Request::Propose(records::command_to_wire(&self.0))
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self(records::command_from_wire(message)?))
    }

    fn encode_reply(reply: Self::Reply) -> Response {
        Response::Reply(reply_to_wire(&reply))
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        reply(variant!(Reply, response)?)
    }
}

fn reply_to_wire(reply: &Reply) -> wire::Reply {
    let nothing = p::Nothing {};
    let number = |status: &Status| status.to_wire();
    let replaced = *reply == Reply::Replaced;
    let reply = match reply {
        Reply::Done | Reply::Replaced => ReplyBody::Done(nothing),
        Reply::NotFound => ReplyBody::NotFound(nothing),
        Reply::AlreadyExists(status) => ReplyBody::AlreadyExists(number(status)),
        Reply::ContradictoryReuse => ReplyBody::ContradictoryReuse(nothing),
        Reply::Stale => ReplyBody::Stale(nothing),
        Reply::NotEnded(status) => ReplyBody::NotEnded(number(status)),
        Reply::NotFailed(status) => ReplyBody::NotFailed(number(status)),
        Reply::NotRewound(obstacle) => ReplyBody::NotRewound(p::NotRewound {
            obstacle: Some(match *obstacle {
                Obstacle::NotFailed(status) => ObstacleBody::NotFailed(number(&status)),
                Obstacle::Open(status) => ObstacleBody::Open(number(&status)),
                Obstacle::NeedsStep => ObstacleBody::NeedsStep(nothing),
                Obstacle::NeverRan => ObstacleBody::NeverRan(nothing),
                Obstacle::NoSuchStep => ObstacleBody::NoSuchStep(nothing),
                Obstacle::NoSuchCall { calls } => ObstacleBody::NoSuchCall(calls),
                Obstacle::ExecutionChanged => ObstacleBody::ExecutionChanged(nothing),
            }),
        }),
        Reply::NotRaised(obstacle) => ReplyBody::NotRaised(p::NotRaised {
            obstacle: Some(match obstacle {
                EventObstacle::Ended(status) => EventObstacleBody::Ended(number(status)),
                EventObstacle::OtherExecution => EventObstacleBody::OtherExecution(nothing),
                EventObstacle::Full => EventObstacleBody::Full(nothing),
            }),
        }),
        // Partitions return `Moved` as an error.
        Reply::Rejected | Reply::Moved => ReplyBody::Rejected(nothing),
        Reply::Purged { count, live } => ReplyBody::Purged(p::Purged {
            count: *count,
            live: *live,
        }),
        Reply::Received { through } => ReplyBody::Received(*through),
    };
    wire::Reply {
        reply: Some(reply),
        replaced,
    }
}

fn reply(reply: wire::Reply) -> Result<Reply, Malformed> {
    Ok(match required(reply.reply, "reply")? {
        ReplyBody::Done(_) if reply.replaced => Reply::Replaced,
        ReplyBody::Done(_) => Reply::Done,
        ReplyBody::NotFound(_) => Reply::NotFound,
        ReplyBody::AlreadyExists(number) => Reply::AlreadyExists(status(number)?),
        ReplyBody::ContradictoryReuse(_) => Reply::ContradictoryReuse,
        ReplyBody::Stale(_) => Reply::Stale,
        ReplyBody::NotEnded(number) => Reply::NotEnded(status(number)?),
        ReplyBody::NotFailed(number) => Reply::NotFailed(status(number)?),
        ReplyBody::NotRewound(it) => Reply::NotRewound(match required(it.obstacle, "obstacle")? {
            ObstacleBody::NotFailed(number) => Obstacle::NotFailed(status(number)?),
            ObstacleBody::Open(number) => Obstacle::Open(status(number)?),
            ObstacleBody::NeedsStep(_) => Obstacle::NeedsStep,
            ObstacleBody::NeverRan(_) => Obstacle::NeverRan,
            ObstacleBody::NoSuchStep(_) => Obstacle::NoSuchStep,
            ObstacleBody::NoSuchCall(calls) => Obstacle::NoSuchCall { calls },
            ObstacleBody::ExecutionChanged(_) => Obstacle::ExecutionChanged,
        }),
        ReplyBody::NotRaised(it) => Reply::NotRaised(match required(it.obstacle, "obstacle")? {
            EventObstacleBody::Ended(number) => EventObstacle::Ended(status(number)?),
            EventObstacleBody::OtherExecution(_) => EventObstacle::OtherExecution,
            EventObstacleBody::Full(_) => EventObstacle::Full,
        }),
        ReplyBody::Rejected(_) => Reply::Rejected,
        ReplyBody::Purged(purged) => Reply::Purged {
            count: purged.count,
            live: purged.live,
        },
        ReplyBody::Received(through) => Reply::Received { through },
    })
}
