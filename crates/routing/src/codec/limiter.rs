//! Encodes the messages between leaders and limiters.

use std::num::NonZeroU64;

use longhaul_limiter::{
    Account, Demand, Grant, Hold, Need, Priority, Report, ReportResponse, SessionId, Usage,
    Vacancy, Want, WorkerPool,
};
use longhaul_proto::routing::v1::{self as wire, permits, report};
use longhaul_types::{HashRange, HubId};

use super::Malformed;
use super::values::required;
use crate::calls::Response;

pub(crate) fn session_to_wire(
    hub: HubId,
    SessionId {
        range,
        term,
        number,
    }: SessionId,
) -> wire::Session {
    wire::Session {
        hub: hub.0,
        first: range.first(),
        bits: range.bits().into(),
        term,
        number,
    }
}

pub(crate) fn session(
    wire::Session {
        hub,
        first,
        bits,
        term,
        number,
    }: wire::Session,
) -> Result<(HubId, SessionId), Malformed> {
    let range = HashRange::around(
        first,
        u8::try_from(bits).map_err(|_| Malformed::Value("bits"))?,
    );
    Ok((
        HubId(hub),
        SessionId {
            range,
            term,
            number,
        },
    ))
}

pub(crate) fn report_to_wire(hub: HubId, report: &Report) -> wire::Report {
    let usage = report
        .usage
        .iter()
        .map(|(account, usage, returned)| report::Usage {
            queue: account.queue.to_string(),
            tenant: account.tenant.to_string(),
            running: usage.running,
            instances: usage.instances,
            unused: usage.unused,
            returned: *returned,
        });
    let want = |it: &Want| report::Want {
        tenant: it.tenant.to_string(),
        count: it.count,
        since: it.since.clone(),
        tokens: it.tokens.clone(),
    };
    let demands = report.demands.iter().map(|it| report::Demand {
        lane: it.lane,
        queue: it.queue.to_string(),
        class: it.class.map_or(0, NonZeroU64::get),
        need: it.need as u32,
        priority: it.priority.number(),
        room: it.room,
        takes_leftovers: it.is_unclaimed,
        is_given_back: it.is_given_back,
        pool: it.pool.0,
        has_expired: it.has_expired,
        has_workers: it.has_workers,
        wants: it.wants.iter().map(want).collect(),
    });
    wire::Report {
        session: Some(session_to_wire(hub, report.session)),
        limiter: report.limiter,
        sorted_at: report.sorted_at,
        revision: report.revision.map_or(0, NonZeroU64::get),
        sequence: report.sequence,
        usage: usage.collect(),
        demands: demands.collect(),
        crowded: report.crowded.iter().map(ToString::to_string).collect(),
    }
}

pub(crate) fn report(message: wire::Report) -> Result<(HubId, Report), Malformed> {
    let (hub, session) = session(required(message.session, "session")?)?;
    let usage = message.usage.into_iter().map(
        |report::Usage {
             queue,
             tenant,
             running,
             instances,
             unused,
             returned,
         }| {
            (
                Account {
                    queue: queue.into(),
                    tenant: tenant.into(),
                },
                Usage {
                    running,
                    instances,
                    unused,
                },
                returned,
            )
        },
    );
    let want = |it: report::Want| Want {
        tenant: it.tenant.into(),
        count: it.count,
        since: it.since,
        tokens: it.tokens,
    };
    let demands = message.demands.into_iter().map(|it| {
        Ok(Demand {
            lane: it.lane,
            queue: it.queue.into(),
            class: NonZeroU64::new(it.class),
            need: need(it.need)?,
            priority: Priority::new(it.priority).ok_or(Malformed::Value("priority"))?,
            room: it.room,
            is_unclaimed: it.takes_leftovers,
            is_given_back: it.is_given_back,
            pool: WorkerPool(it.pool),
            has_expired: it.has_expired,
            has_workers: it.has_workers,
            wants: it.wants.into_iter().map(want).collect(),
        })
    });
    let report = Report {
        limiter: message.limiter,
        sorted_at: message.sorted_at,
        revision: NonZeroU64::new(message.revision),
        session,
        sequence: message.sequence,
        usage: usage.collect(),
        demands: demands.collect::<Result<_, Malformed>>()?,
        crowded: message.crowded.into_iter().map(Into::into).collect(),
    };
    Ok((hub, report))
}

pub(crate) fn report_response_to_wire(response: ReportResponse) -> Response {
    match response {
        ReportResponse::Permits {
            grants,
            is_contended,
            vacancies,
        } => {
            let grants = grants.into_iter().map(|it| permits::Grant {
                lane: it.lane,
                tenant: it.tenant.to_string(),
                tokens: it.tokens,
                passes: it.passes,
            });
            let vacancies = vacancies.into_iter().map(|it| permits::Vacancy {
                queue: it.account.queue.to_string(),
                tenant: it.account.tenant.to_string(),
                need: it.need as u32,
                room: it.room,
                was_full: it.was_full,
            });
            Response::Permits(wire::Permits {
                grants: grants.collect(),
                is_contended,
                vacancies: vacancies.collect(),
            })
        }
        ReportResponse::Reopen { limiter } => Response::Reopen(limiter),
    }
}

pub(crate) fn report_response(response: Response) -> Result<ReportResponse, Malformed> {
    match response {
        Response::Permits(wire::Permits {
            grants,
            is_contended,
            vacancies,
        }) => {
            let grants = grants.into_iter().map(|it| Grant {
                lane: it.lane,
                tenant: it.tenant.into(),
                tokens: it.tokens,
                passes: it.passes,
            });
            let vacancies = vacancies.into_iter().map(|it| {
                Ok(Vacancy {
                    account: Account {
                        queue: it.queue.into(),
                        tenant: it.tenant.into(),
                    },
                    need: need(it.need)?,
                    room: it.room,
                    was_full: it.was_full,
                })
            });
            Ok(ReportResponse::Permits {
                grants: grants.collect(),
                is_contended,
                vacancies: vacancies.collect::<Result<_, Malformed>>()?,
            })
        }
        Response::Reopen(limiter) => Ok(ReportResponse::Reopen { limiter }),
        _ => Err(Malformed::Missing("Permits")),
    }
}

pub(super) fn hold_to_wire(Hold { account, need }: Hold) -> wire::Hold {
    wire::Hold {
        queue: account.queue.to_string(),
        tenant: account.tenant.to_string(),
        need: need as u32,
    }
}

pub(super) fn hold(message: wire::Hold) -> Result<Hold, Malformed> {
    Ok(Hold {
        account: Account {
            queue: message.queue.into(),
            tenant: message.tenant.into(),
        },
        need: need(message.need)?,
    })
}

pub(crate) fn need(number: u32) -> Result<Need, Malformed> {
    Need::ALL
        .into_iter()
        .find(|it| *it as u32 == number)
        .ok_or(Malformed::Value("need"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_and_responses_survive_the_way_to_another_node() {
        let account = Account {
            queue: "payments".into(),
            tenant: "acme".into(),
        };
        let wants = vec![Want {
            tenant: "acme".into(),
            count: 2,
            since: vec![-1, 1 << 50],
            tokens: vec![1, 1_000],
        }];
        let sent = Report {
            limiter: u64::MAX,
            sorted_at: 1,
            revision: NonZeroU64::new(13),
            session: SessionId {
                range: HashRange::around(3 << 62, 2),
                term: 2,
                number: 3,
            },
            sequence: 4,
            usage: vec![(
                account.clone(),
                Usage {
                    running: 5,
                    instances: 6,
                    unused: 7,
                },
                8,
            )],
            demands: Vec::from_iter((0..4).map(|set| Demand {
                lane: 9,
                queue: "imports".into(),
                class: NonZeroU64::new(set),
                need: Need::Run,
                priority: Priority::LAST,
                room: 10,
                is_unclaimed: set == 0,
                is_given_back: set == 1,
                pool: WorkerPool(u64::MAX),
                has_expired: set == 2,
                has_workers: set == 3,
                wants: wants.clone(),
            })),
            crowded: vec!["orders".into()],
        };
        assert_eq!(
            report(report_to_wire(HubId(7), &sent)),
            Ok((HubId(7), sent))
        );
        let grants = vec![Grant {
            lane: 9,
            tenant: "acme".into(),
            tokens: 11,
            passes: true,
        }];
        for sent in [
            ReportResponse::Permits {
                grants,
                is_contended: true,
                vacancies: vec![Vacancy {
                    account,
                    need: Need::Run,
                    room: 12,
                    was_full: true,
                }],
            },
            ReportResponse::Reopen { limiter: 0 },
        ] {
            assert_eq!(
                report_response(report_response_to_wire(sent.clone())),
                Ok(sent)
            );
        }
    }
}
