//! Explains the wait of a work item by a pause, or by a limit of its task queue.

use longhaul_http_types::{Concern, Reason, ReasonKind, shell_word};
use longhaul_limiter::{Hold, Limits, Need, Pause};
use longhaul_partition::TenantFigures;

use super::{Facts, format, reason};

/// A limit that is reached.
struct Reached {
    /// The limit as the end of a sentence, such as `20 at a time`.
    allows: String,
    /// The option that doubles it.
    raised: String,
}

impl Facts<'_> {
    /// Returns the pause that holds an item back. `waited` begins the sentence.
    pub(super) fn paused(&self, waited: &str, hold: Option<&Hold>) -> Option<Reason> {
        let (hub, queues) = (self.hub, self.queues.queues);
        let of_hub = queues.pause().map(|pause| {
            (
                pause,
                format!("task hub {hub}"),
                format!("longhaul hub resume {hub}"),
            )
        });
        let (
            Pause {
                reason: because, ..
            },
            what,
            command,
        ) = of_hub.or_else(|| {
            let queue = &hold?.account.queue;
            Some((
                queues.get(queue)?.definition.pause.as_ref()?,
                format!("task queue {queue}"),
                self.queue_command("resume", queue),
            ))
        })?;
        let end = if because.is_empty() {
            ".".to_owned()
        } else {
            format!(": {because}")
        };
        Some(Reason {
            severity: Concern::Attention,
            advice: Some(format!("to continue: {command}")),
            ..reason(
                ReasonKind::Paused,
                format!("{waited}, because {what} is paused{end}"),
            )
        })
    }

    /// Returns the limit that holds an item back, if it is not only the workers.
    pub(super) fn limited(&self, waited: &str, Hold { account, need }: &Hold) -> Option<Reason> {
        let (queue, tenant) = (&account.queue, &account.tenant);
        let definition = &self.queues.queues.get(queue)?.definition;
        if self.queues.limiter().is_none() {
            return Some(Reason {
                advice: Some("if that lasts, `longhaul cluster health` says why".to_owned()),
                ..reason(
                    ReasonKind::Limited,
                    format!("{waited} in task queue {queue}, whose limiter is not ready."),
                )
            });
        }
        let (figures, limit) = (
            self.queues.figures(queue)?,
            self.queues.limit_reached(queue, *need)?,
        );
        let waiting = format::count(figures.waiting, "item waits", "items wait");
        let own = self.tenants.get(account).copied().unwrap_or_default();
        let (text, command) = match of_tenant(definition.limits_of(tenant), own, *need, limit) {
            Some(Reached { allows, raised }) => {
                let name = if tenant.is_empty() {
                    "work without a tenant".to_owned()
                } else {
                    format!("tenant {tenant}")
                };
                let text = format!(
                    "{waited} in task queue {queue}, which allows {name} {allows}. {waiting}."
                );
                (
                    text,
                    self.queue_command(
                        "tenant",
                        &format!("{queue} {} {raised}", shell_word(tenant)),
                    ),
                )
            }
            None => {
                let Reached { allows, raised } = describe(definition.limits, limit)?;
                let holders = match figures.holders.join(", ") {
                    holders if limit == "instances" && !holders.is_empty() => {
                        format!(" Among those that have begun: {holders}.")
                    }
                    _ => String::new(),
                };
                let text = format!(
                    "{waited} in task queue {queue}, which allows {allows}. {waiting}.{holders}"
                );
                (
                    text,
                    self.queue_command("set", &format!("{queue} {raised}")),
                )
            }
        };
        Some(Reason {
            advice: Some(format!("to raise the limit: {command}")),
            ..reason(ReasonKind::Limited, text)
        })
    }

    fn queue_command(&self, command: &str, arguments: &str) -> String {
        match self.hub {
            "default" => format!("longhaul queue {command} {arguments}"),
            hub => format!("longhaul queue {command} {arguments} --hub {hub}"),
        }
    }
}

/// Returns the limit that a tenant has reached. `reached` is the limit that the limiter reports, perhaps of another tenant.
fn of_tenant(limits: Limits, figures: TenantFigures, need: Need, reached: &str) -> Option<Reached> {
    let is_full = |limit: Option<u32>, used: u64| limit.is_some_and(|it| used >= it.into());
    match need {
        Need::Start if is_full(limits.instances, figures.instances) => {
            describe(limits, "instances")
        }
        Need::Run if is_full(limits.concurrency, figures.running) => {
            describe(limits, "concurrency")
        }
        _ => describe(limits, "rate").filter(|_| reached == "tenant-rate"),
    }
}

fn describe(limits: Limits, limit: &str) -> Option<Reached> {
    let (allows, doubled) = match limit {
        "concurrency" => limits
            .concurrency
            .map(|it| (format!("{it} at a time"), it.saturating_mul(2).to_string()))?,
        "instances" => {
            let allows = |it: u32| {
                format!(
                    "{} at a time",
                    format::count(it.into(), "instance", "instances")
                )
            };
            limits
                .instances
                .map(|it| (allows(it), it.saturating_mul(2).to_string()))?
        }
        "rate" => {
            let (count, seconds) = limits.rate?.parts();
            (
                limits.rate?.to_string(),
                longhaul_limiter::Rate::new(count.saturating_mul(2), seconds)?.to_string(),
            )
        }
        _ => return None,
    };
    Some(Reached {
        allows,
        raised: format!("--{limit} {doubled}"),
    })
}
