//! The settings of one task queue.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_types::WorkKind;
use longhaul_types::excerpt::quoted;

use crate::protocol::Need;
use crate::values::{Priority, Rate, TenantKey};

/// Maximum number of tenants with settings of their own, in one task queue.
const TENANTS_MAX: usize = 1_000;
/// Maximum number of names of one kind that a task queue lists.
const NAMES_MAX: usize = 100;
/// Maximum length of such a name and of the name of a tenant, in bytes.
pub(crate) const NAME_BYTES_MAX: usize = 256;
const WEIGHT_MAX: u32 = 1_000;
const TIMEOUT_MIN: Duration = Duration::from_millis(100);
const HEARTBEAT_TIMEOUT_MIN: Duration = Duration::from_secs(1);
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 86_400);

/// The settings of a task queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Definition {
    /// The names that it takes, by [`WorkKind`]. A final `*` makes a prefix.
    pub names: [Vec<String>; 3],
    /// The limits for all its work together.
    pub limits: Limits,
    /// Number of items that may be handed out at once after a time without any.
    pub burst: Option<u32>,
    /// Divides its work into tenants.
    pub tenant: Option<TenantKey>,
    /// The limits for each tenant.
    pub tenant_limits: Limits,
    /// The tenants with settings of their own.
    pub tenants: BTreeMap<String, TenantSettings>,
    /// The priority of its work, unless a tag gives another one.
    pub priority: Option<Priority>,
    /// An activity fails if it is at a worker for longer.
    pub timeout: Option<Duration>,
    /// An activity fails if it is at a worker for longer without a heartbeat.
    pub heartbeat_timeout: Option<Duration>,
    /// An activity fails if it is lost or abandoned this often in a row.
    pub max_deliveries: Option<u32>,
    /// Whether its activities run and keep their results when their instance is canceled.
    pub uncancelable: bool,
    /// Set while none of its work is handed out.
    pub pause: Option<Pause>,
}

/// The limits of a task queue or of a tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Turns, activities and operations of entities that are handed out.
    pub rate: Option<Rate>,
    /// Activities and batches of entities at workers.
    pub concurrency: Option<u32>,
    /// Instances that have begun and not ended.
    pub instances: Option<u32>,
}

/// The settings of one tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TenantSettings {
    /// Number of its turns for each turn of a tenant without a weight.
    pub weight: Option<u32>,
    /// Replace those in [`Definition::tenant_limits`].
    pub limits: Limits,
}

/// A pause of a task queue or a task hub.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pause {
    /// When it began, in seconds since 1970.
    pub since: u64,
    /// The operator's explanation; may be empty.
    pub reason: String,
}

impl Pause {
    /// The reason of the pauses that `restore` sets. It is stored, so it never changes.
    pub const RESTORED: &'static str = "restored from a backup";

    /// The same up to release 0.5, whose nodes recognize no other.
    pub const RESTORED_BEFORE_0_6: &'static str = "restored with --paused";

    /// Returns whether a restore has set it. Such a pause also holds retention, earlier batch jobs, and the deletion of blobs.
    #[must_use]
    pub fn is_of_restore(&self) -> bool {
        [Self::RESTORED, Self::RESTORED_BEFORE_0_6].contains(&&*self.reason)
    }
}

/// A setting with a wrong value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Invalid {
    /// The setting, as the HTTP API names it.
    pub field: &'static str,
    /// The mistake, and the right form.
    pub reason: String,
}

impl Invalid {
    /// Creates the error for a setting.
    pub fn new(field: &'static str, reason: impl Into<String>) -> Self {
        Self {
            field,
            reason: reason.into(),
        }
    }
}

/// The settings with the lists of [`Definition::names`].
pub(crate) const NAME_FIELDS: [&str; 3] = ["orchestrations", "activities", "entities"];

impl Definition {
    /// Returns the limits of one tenant.
    #[must_use]
    pub fn limits_of(&self, tenant: &str) -> Limits {
        let own = self
            .tenants
            .get(tenant)
            .map(|it| it.limits)
            .unwrap_or_default();
        Limits {
            rate: own.rate.or(self.tenant_limits.rate),
            concurrency: own.concurrency.or(self.tenant_limits.concurrency),
            instances: own.instances.or(self.tenant_limits.instances),
        }
    }

    /// Returns whether a rate limits the work of one tenant.
    pub(crate) fn has_rate_for(&self, tenant: &str) -> bool {
        self.limits.rate.is_some() || self.limits_of(tenant).rate.is_some()
    }

    /// Returns the weight of one tenant.
    #[must_use]
    pub fn weight_of(&self, tenant: &str) -> u32 {
        self.tenants
            .get(tenant)
            .and_then(|it| it.weight)
            .unwrap_or(1)
    }

    /// Returns whether its activities can time out.
    #[must_use]
    pub fn times_out(&self) -> bool {
        self.timeout.is_some() || self.heartbeat_timeout.is_some()
    }

    /// Returns whether its work needs permits.
    #[must_use]
    pub fn needs_limiter(&self) -> bool {
        self.tenant.is_some() || self.limits != Limits::default()
    }

    /// Returns whether work with this need waits at the gate.
    #[must_use]
    pub fn holds(&self, need: Need) -> bool {
        self.limits.apply_to(need) || self.tenant.is_some() || self.pause.is_some()
    }

    /// Returns whether a limit of the task queue or of any tenant applies to items with this need.
    #[must_use]
    pub fn has_limit_for(&self, need: Need) -> bool {
        self.all_limits().any(|it| it.apply_to(need))
    }

    fn all_limits(&self) -> impl Iterator<Item = &Limits> {
        let own = self.tenants.values().map(|it| &it.limits);
        [&self.limits, &self.tenant_limits].into_iter().chain(own)
    }

    pub(crate) fn counts_instances(&self) -> bool {
        self.all_limits().any(|it| it.instances.is_some())
    }

    /// Checks the values.
    ///
    /// # Errors
    /// The first wrong one.
    pub fn check(&self) -> Result<(), Invalid> {
        for kind in WorkKind::ALL {
            check_names(NAME_FIELDS[kind as usize], &self.names[kind as usize])?;
        }
        let entities = &self.names[WorkKind::Entity as usize];
        if let Some(id) = entities.iter().find(|it| it.starts_with('@')) {
            let reason = format!(
                "{} is the id of an entity; give only its name, such as counter for @counter@1",
                quoted(id)
            );
            return Err(Invalid::new("entities", reason));
        }
        self.limits.check(["concurrency", "instances"])?;
        self.tenant_limits
            .check(["tenantConcurrency", "tenantInstances"])?;
        if self.burst.is_some() && self.limits.rate.is_none() {
            return Err(Invalid::new(
                "burst",
                "a burst needs a rate; set one, or remove the burst",
            ));
        }
        for (field, name, value) in [
            ("burst", "the burst", self.burst),
            (
                "maxDeliveries",
                "the number of deliveries",
                self.max_deliveries,
            ),
        ] {
            if value == Some(0) {
                return Err(Invalid::new(field, format!("{name} must be 1 or more")));
            }
        }
        if self
            .timeout
            .is_some_and(|it| !(TIMEOUT_MIN..=TIMEOUT_MAX).contains(&it))
        {
            return Err(Invalid::new(
                "timeout",
                "the timeout must be between 100ms and 365days, such as 2m",
            ));
        }
        if self
            .heartbeat_timeout
            .is_some_and(|it| !(HEARTBEAT_TIMEOUT_MIN..=TIMEOUT_MAX).contains(&it))
        {
            return Err(Invalid::new(
                "heartbeatTimeout",
                "the heartbeat timeout must be between 1s and 365days, such as 1m",
            ));
        }
        self.check_tenants()
    }

    fn check_tenants(&self) -> Result<(), Invalid> {
        if self.tenant.is_none()
            && (self.tenant_limits != Limits::default() || !self.tenants.is_empty())
        {
            let reason = "settings for tenants need the setting `tenant`: tag:NAME, id-prefix:SEPARATOR or instance; to remove \
                          it, also remove the limits for each tenant and the settings of single tenants";
            return Err(Invalid::new("tenant", reason));
        }
        if self.tenants.len() > TENANTS_MAX {
            return Err(Invalid::new(
                "tenants",
                format!("at most {TENANTS_MAX} tenants of a task queue have settings of their own"),
            ));
        }
        for (name, settings) in &self.tenants {
            if name.len() > NAME_BYTES_MAX {
                return Err(Invalid::new(
                    "tenants",
                    format!("the name of a tenant has at most {NAME_BYTES_MAX} bytes"),
                ));
            }
            if settings
                .weight
                .is_some_and(|it| !(1..=WEIGHT_MAX).contains(&it))
            {
                return Err(Invalid::new(
                    "tenants",
                    format!("the weight of tenant {name} must be from 1 to {WEIGHT_MAX}"),
                ));
            }
            settings.limits.check(["tenants"; 2])?;
        }
        Ok(())
    }
}

impl Limits {
    fn check(&self, fields: [&'static str; 2]) -> Result<(), Invalid> {
        let mut values = fields.into_iter().zip([self.concurrency, self.instances]);
        match values.find(|(_, value)| *value == Some(0)) {
            Some((field, _)) => Err(Invalid::new(
                field,
                "a limit must be 1 or more; to stop dispatching, pause the task queue",
            )),
            None => Ok(()),
        }
    }

    fn apply_to(&self, need: Need) -> bool {
        let has_own_limit = match need {
            Need::Start => self.instances.is_some(),
            Need::Turn => false,
            Need::Run => self.concurrency.is_some(),
        };
        has_own_limit || self.rate.is_some()
    }
}

fn check_names(field: &'static str, names: &[String]) -> Result<(), Invalid> {
    if names.len() > NAMES_MAX {
        return Err(Invalid::new(
            field,
            format!("a task queue lists at most {NAMES_MAX} {field}; a final * makes a prefix"),
        ));
    }
    let is_wrong = |name: &&String| {
        let has_inner_star = name.strip_suffix('*').unwrap_or(name).contains('*');
        !(1..=NAME_BYTES_MAX).contains(&name.len()) || has_inner_star || name.trim() != *name
    };
    match names.iter().find(is_wrong) {
        Some(name) => Err(Invalid::new(
            field,
            format!(
                "{} is neither a name nor a prefix such as Import*; use 1 to {NAME_BYTES_MAX} bytes without spaces at the ends, and * only at the end",
                quoted(name)
            ),
        )),
        None => Ok(()),
    }
}
