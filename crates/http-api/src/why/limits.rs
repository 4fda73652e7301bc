//! Explains the wait of a work item by a pause, or by a limit of its task queue.

pub(super) mod holders;

use longhaul_dispatch::TenantStats;
use longhaul_dispatch::deadlocks::Scope;
use longhaul_http_types::{Concern, Phrase, Reason, ReasonKind, phrase};
use longhaul_limiter::{Hold, Limits, Need, Rate};

use super::{Facts, format, reason};

/// A limit that is reached.
struct Reached {
    /// The limit as the end of a sentence, such as `20 at a time`.
    allows: Phrase,
    /// The option that doubles it.
    raised: Phrase,
    /// Whether instances or items hold it, which is not so for a rate.
    has_holders: bool,
}

impl Facts<'_> {
    /// Returns the pause that holds an item back. `waited` begins the sentence.
    pub(super) fn paused(&self, waited: &Phrase, hold: Option<&Hold>) -> Option<Reason> {
        let (hub, queues) = (Phrase::name(self.hub), self.queues.queues);
        let of_hub = queues.pause().map(|pause| {
            (
                pause,
                phrase!("task hub {hub}", hub),
                phrase!("`longhaul hub resume {hub}`", hub),
            )
        });
        let (pause, what, command) = of_hub.or_else(|| {
            let queue = &hold?.account.queue;
            let pause = queues.get(queue)?.definition.pause.as_ref()?;
            let queue = Phrase::name(queue);
            let command = phrase!("`longhaul queue resume {queue} --hub {hub}`", queue, hub);
            Some((pause, phrase!("task queue {queue}", queue), command))
        })?;
        let end = match &*pause.reason {
            "" => Phrase::from("."),
            because => Phrase::from(": ") + Phrase::quote(because),
        };
        let text = phrase!("{waited}, because {what} is paused{end}", waited, what, end);
        Some(Reason {
            severity: Concern::Attention,
            ..reason(ReasonKind::Paused, text)
                .with_advice(phrase!("to continue: {command}", command))
        })
    }

    /// Returns the limit that holds an item back, if it is not only the workers.
    pub(super) fn limited(&self, waited: &Phrase, Hold { account, need }: &Hold) -> Option<Reason> {
        let definition = &self.queues.queues.get(&account.queue)?.definition;
        let (hub, queue) = (Phrase::name(self.hub), Phrase::name(&account.queue));
        if self.queues.limiter().is_none() {
            let text = phrase!(
                "{waited} in task queue {queue}, whose limiter is not ready.",
                waited,
                queue
            );
            let advice = "if this persists, `longhaul cluster health` says why";
            return Some(reason(ReasonKind::Limited, text).with_advice(advice));
        }
        if *need == Need::Start
            && let Some(deadlocked) = self.deadlocked(waited, definition, account)
        {
            return Some(deadlocked);
        }
        let (stats, limit) = (
            self.queues.stats(&account.queue)?,
            self.queues.limit_reached(&account.queue, *need)?,
        );
        let waiting = format::count(stats.waiting, "item is waiting", "items are waiting");
        let own = self.tenants.get(account).copied().unwrap_or_default();
        let limits = definition.limits_of(&account.tenant);
        let own_limit = of_tenant(limits, own, *need, limit);
        let scope = match &own_limit {
            Some(reached) => reached.has_holders.then(|| Scope::of_tenant(account)),
            None => describe(definition.limits, limit)?
                .has_holders
                .then(|| Scope::of_queue(account)),
        };
        let (text, command) = match own_limit {
            Some(Reached { allows, raised, .. }) => {
                let tenant = Phrase::name(&account.tenant);
                let name = match account.tenant.is_empty() {
                    true => "work without a tenant".into(),
                    false => phrase!("tenant {tenant}", tenant),
                };
                let text = phrase!(
                    "{waited} in task queue {queue}, which allows {name} {allows}. {waiting}.",
                    waited,
                    queue,
                    name,
                    allows,
                    waiting
                );
                let arguments = phrase!("{queue} {tenant} {raised}", queue, tenant, raised);
                (
                    text,
                    phrase!(
                        "`longhaul queue tenant {arguments} --hub {hub}`",
                        arguments,
                        hub
                    ),
                )
            }
            None => {
                let Reached { allows, raised, .. } = describe(definition.limits, limit)?;
                let text = phrase!(
                    "{waited} in task queue {queue}, which allows {allows}. {waiting}.",
                    waited,
                    queue,
                    allows,
                    waiting
                );
                let arguments = phrase!("{queue} {raised}", queue, raised);
                (
                    text,
                    phrase!(
                        "`longhaul queue set {arguments} --hub {hub}`",
                        arguments,
                        hub
                    ),
                )
            }
        };
        let advice = phrase!("to raise the limit: {command}", command);
        let limited = reason(ReasonKind::Limited, text).with_advice(advice);
        Some(match scope {
            Some(scope) => self.with_holders(limited, scope, *need),
            None => limited,
        })
    }
}

/// Returns the limit that a tenant has reached. `reached` is the limit that the limiter reports, perhaps of another tenant.
fn of_tenant(limits: Limits, stats: TenantStats, need: Need, reached: &str) -> Option<Reached> {
    let is_full = |limit: Option<u32>, used: u64| limit.is_some_and(|it| used >= it.into());
    match need {
        Need::Start if is_full(limits.instances, stats.instances) => describe(limits, "instances"),
        Need::Run if is_full(limits.concurrency, stats.running) => describe(limits, "concurrency"),
        _ => describe(limits, "rate").filter(|_| reached == "tenant-rate"),
    }
}

fn describe(limits: Limits, limit: &str) -> Option<Reached> {
    let (allows, raised) = match limit {
        "concurrency" => {
            let count = limits.concurrency?;
            let doubled = count.saturating_mul(2);
            (
                phrase!("{count} at a time", count),
                phrase!("--concurrency {doubled}", doubled),
            )
        }
        "instances" => {
            let count = format::count(limits.instances?.into(), "instance", "instances");
            let doubled = limits.instances?.saturating_mul(2);
            (
                phrase!("{count} at a time", count),
                phrase!("--instances {doubled}", doubled),
            )
        }
        "rate" => {
            let (count, seconds) = limits.rate?.parts();
            let doubled = Phrase::value(Rate::new(count.saturating_mul(2), seconds)?);
            (
                Phrase::value(limits.rate?),
                phrase!("--rate {doubled}", doubled),
            )
        }
        _ => return None,
    };
    Some(Reached {
        allows,
        raised,
        has_holders: limit != "rate",
    })
}
