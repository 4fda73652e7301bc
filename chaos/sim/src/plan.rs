//! Plan of a run, derived from the seed: the node's settings, its faults and its work.

mod entities;

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_dispatch::WorkKind;

use crate::orchestrations::child_id;
use crate::rng::Rng;
use crate::trace_event::Said;

/// Maximum number of children of one instance.
const CHILDREN_MAX: u64 = 5;

/// Everything about a run that is decided before it begins.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed.
    pub seed: u64,
    /// Whether there is one node only.
    pub alone: bool,
    /// Partitions of all nodes together.
    pub partitions: u16,
    /// Number of processes that end before the last one.
    pub lives: u32,
    /// Parts per million by which the clock runs fast.
    pub drift_ppm: i64,
    /// Bytes of a log segment.
    pub segment_bytes: u64,
    /// Batches after which the log's watermark is synced.
    pub watermark_batches: u32,
    /// Size of the log's cache in bytes.
    pub cache_bytes: u64,
    /// How often changed records are written to storage.
    pub checkpoint_interval: Duration,
    /// Bytes of log after which storage is made durable.
    pub durable_checkpoint_bytes: u64,
    /// Bytes of instances kept in memory.
    pub record_cache_bytes: usize,
    /// Maximum number of log entries in flight.
    pub entries_in_flight_max: usize,
    /// Maximum number of commands in a log entry.
    pub entry_commands_max: usize,
    /// Bytes of waiting commands beyond which new work is rejected.
    pub queue_bytes_max: usize,
    /// Longest sync of the disk, in milliseconds; most are shorter.
    pub sync_millis: u64,
    /// Chance in percent that a worker mishandles an item.
    pub trouble: u64,
    /// Bytes of padding in the results of activities, because long histories are stored in several parts.
    pub padding: usize,
    /// Scripts of the clients.
    pub stories: Vec<ClientScript>,
    /// Entities that the scripts use.
    pub entities: Vec<String>,
    /// Retention period of ended instances, which is applied at the end of the run.
    pub retention: Duration,
    /// Whether the promises about task queues and waiting work are checked. Workers must then lose no streams.
    pub watches_workers: bool,
    /// Whether the work is divided among tenants with limits, whose promises replace those about idle streams.
    pub has_tenants: bool,
    /// The instances that workers or clients treat in a special way.
    pub quirks: BTreeMap<String, Quirk>,
    /// By how much the time of an arrival in the trace may differ from that at which its leader has handed it out.
    pub time_error: Duration,
    /// How often a process of a cluster is checked for new replicas.
    pub hosted_interval: Duration,
    /// Whether turns are handed out before their messages are committed.
    pub early_turns: bool,
    /// Whether that is done although their completions may become stale.
    pub risks_stale_early_turns: bool,
    /// Number of instances that a new leader reads at a time.
    pub rebuild_page: usize,
    /// Number of ready items that a leader keeps in memory once they are written.
    pub window_items: usize,
    /// Number of items that a leader keeps in memory after workers have given them back; `None` for the server's default.
    pub given_back_items: Option<usize>,
    /// Number of rows for which a checkpoint builds or regroups the index of waiting work.
    pub index_slice_rows: usize,
    /// Whether most workers echo no tokens, are slow, and run their items one after the other.
    pub without_tokens: bool,
    /// Whether workers often report a code mismatch until the faults end, and the task hub holds such work.
    pub has_mismatches: bool,
    /// Whether work items and completions are in the trace. They are not if a run has workers of its own.
    pub records_work: bool,
}

/// A special treatment of one instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quirk {
    /// Its client suspends and resumes it during its first turn.
    Suspended,
    /// Some or all workers give back its items of this kind, every time.
    Rejected(WorkKind),
    /// A worker may freeze when it gets its turn.
    Freezes,
}

/// The script of one client. The client continues it whenever the node is up.
#[derive(Clone, Debug)]
pub struct ClientScript {
    /// The instance or entity that it uses.
    pub instance: String,
    /// When it begins, counted from the beginning of the run.
    pub begins: Duration,
    /// Index of another script, which must have started its instance first.
    pub after: Option<usize>,
    /// The operation to perform.
    pub deed: ClientOp,
}

/// Operation of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientOp {
    /// Starts the instance and waits for its end.
    Run {
        /// Input of the orchestration.
        input: String,
        /// Delay of the first turn, counted from the start.
        delay: Option<Duration>,
    },
    /// Starts the instance, and makes no further calls unless its [`Quirk`] asks for them.
    Launch {
        /// Input of the orchestration.
        input: String,
    },
    /// Like `Run`. Also suspends and resumes the instance several times.
    Pester {
        /// Input of the orchestration.
        input: String,
    },
    /// Like `Run`. Terminates the instance early, with its children.
    End {
        /// Input of the orchestration.
        input: String,
        /// Whether to request a forced termination first, which is rejected in a critical section.
        force: bool,
    },
    /// Raises events for an instance that another script starts.
    Tell {
        /// Number of events.
        events: u64,
    },
    /// Starts the same instance again and again, whether it has ended or not.
    Replace {
        /// Input of the orchestration.
        input: Numbered,
        /// Number of starts.
        times: u64,
    },
    /// Starts the instance, and rewinds it until it completes.
    Rewind {
        /// Input of the orchestration.
        input: String,
    },
    /// Starts the instance, and restarts it whenever it has ended.
    Revive {
        /// Input of the orchestration.
        input: String,
        /// Number of restarts.
        times: u64,
    },
    /// Starts the instance, and purges it when it has ended.
    Purge {
        /// Input of the orchestration.
        input: String,
    },
    /// Signals an entity.
    Signal {
        /// The signals, in order.
        sayings: Vec<OrchestrationStep>,
    },
    /// Signals an entity and purges it, several times.
    Wipe {
        /// Number of purges.
        rounds: u64,
    },
    /// Creates a cron schedule that is due every second, and checks its runs once it has ended.
    Schedule {
        /// Input of the runs.
        input: String,
        /// Its overlap policy.
        overlap: longhaul_cron::Overlap,
    },
    /// Lists instances and entities.
    Query {
        /// Number of queries.
        times: u64,
    },
}

/// A signal of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrchestrationStep {
    /// The operation and its tag.
    pub said: Said,
    /// Delay until it is due, counted from the first attempt to send it.
    pub delay: Option<Duration>,
}

/// Inputs for several starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Numbered {
    /// The same every time.
    Always(String),
    /// The input, followed by the number of the start.
    Behind(String),
}

impl Numbered {
    /// Returns the input of the nth start.
    #[must_use]
    pub fn at(&self, number: u64) -> String {
        match self {
            Self::Always(input) => input.clone(),
            Self::Behind(input) => format!("{input}{number}"),
        }
    }
}

impl ClientScript {
    /// Returns whether the script starts the instance that it uses.
    #[must_use]
    pub fn starts_its_instance(&self) -> bool {
        !matches!(
            self.deed,
            ClientOp::Tell { .. }
                | ClientOp::Signal { .. }
                | ClientOp::Wipe { .. }
                | ClientOp::Schedule { .. }
                | ClientOp::Query { .. }
        )
    }

    /// Returns the ids that children of its instance may have.
    pub fn children(&self) -> impl Iterator<Item = String> {
        let count = match self.deed {
            ClientOp::Launch { .. } => 0,
            _ => CHILDREN_MAX,
        };
        (0..count).map(|child| child_id(&self.instance, child))
    }

    /// Returns the orchestrations that entities start because of the script.
    pub fn born(&self) -> impl Iterator<Item = &str> {
        let sayings = match &self.deed {
            ClientOp::Signal { sayings } => sayings.as_slice(),
            _ => &[],
        };
        let starts = sayings.iter().filter(|it| it.said.name == "start");
        starts.filter_map(|it| it.said.whom.as_deref())
    }
}

impl Plan {
    /// Returns the plan of a seed, for a single node.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        Self::with(seed, Rng::new(seed, "plan"), Amount::Much)
    }

    /// Returns the plan of a seed with less work, for a cluster.
    #[must_use]
    pub fn small(seed: u64) -> Self {
        Self::with(seed, Rng::new(seed, "small plan"), Amount::Little)
    }

    /// Returns the plan with workers that echo no tokens, and with ids that pass from instance to instance while they are slow.
    #[must_use]
    pub fn without_tokens(mut self) -> Self {
        self.without_tokens = true;
        let ids = if self.alone { 4 } else { 1 };
        self.stories.extend((0..ids).map(|number| ClientScript {
            instance: format!("often-{number}"),
            begins: Duration::ZERO,
            after: None,
            deed: ClientOp::Replace {
                input: Numbered::Always("seq:2".to_owned()),
                times: 30,
            },
        }));
        self
    }

    fn with(seed: u64, mut rng: Rng, amount: Amount) -> Self {
        let mut stories = stories(&mut rng, amount);
        let entities = entities::stories(&mut rng, amount, &mut stories);
        Self {
            seed,
            alone: amount == Amount::Much,
            partitions: rng.pick(&[1, 2, 4, 4]),
            lives: u32::try_from(rng.between(2, 7)).expect("small"),
            drift_ppm: rng.pick(&[0, 200, -200, 50_000, -50_000]),
            segment_bytes: rng.pick(&[8 << 10, 16 << 10, 64 << 10]),
            watermark_batches: rng.pick(&[1, 4, 32]),
            cache_bytes: rng.pick(&[0, 4 << 10, 1 << 20]),
            checkpoint_interval: rng.pick(&[
                Duration::ZERO,
                Duration::from_millis(50),
                Duration::from_millis(300),
                Duration::from_secs(1),
            ]),
            durable_checkpoint_bytes: rng.pick(&[2 << 10, 16 << 10, 1 << 20]),
            record_cache_bytes: rng.pick(&[0, 4 << 10, 1 << 20]),
            entries_in_flight_max: rng.pick(&[1, 2, 16]),
            entry_commands_max: rng.pick(&[1, 4, 512]),
            queue_bytes_max: rng.pick(&[600, 64 << 20, 64 << 20]),
            sync_millis: rng.pick(&[1, 4, 40]),
            trouble: rng.pick(&[0, 10, 40]),
            padding: rng.pick(&[0, 0, 0, 12_000]),
            stories,
            entities,
            retention: rng.millis(0, 20_000),
            watches_workers: false,
            has_tenants: false,
            quirks: BTreeMap::new(),
            time_error: Duration::ZERO,
            hosted_interval: Duration::from_millis(5),
            early_turns: rng.percent(80),
            risks_stale_early_turns: rng.percent(50),
            rebuild_page: rng.pick(&[1, 2, 512]),
            // Not drawn, so that the seeds of earlier bugs keep their plans.
            window_items: [1, 2, 4, 16, 32_768][(seed % 5) as usize],
            given_back_items: None,
            index_slice_rows: [1, 3, 2_048][(seed % 3) as usize],
            without_tokens: false,
            has_mismatches: false,
            records_work: true,
        }
    }
}

/// Amount of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Amount {
    Much,
    Little,
}

impl Amount {
    /// Returns a random number from `much` or from `little`, as the amount of work says.
    fn some(self, rng: &mut Rng, much: (u64, u64), little: (u64, u64)) -> u64 {
        let (low, high) = match self {
            Self::Much => much,
            Self::Little => little,
        };
        rng.between(low, high)
    }

    /// Returns a random time at which a script begins.
    fn begins(self, rng: &mut Rng) -> Duration {
        match self {
            Self::Much => rng.millis(0, 6_000),
            Self::Little => rng.millis(0, 3_000),
        }
    }
}

fn stories(rng: &mut Rng, amount: Amount) -> Vec<ClientScript> {
    let mut stories = Vec::new();
    let mut add = |rng: &mut Rng, instance: String, after: Option<usize>, deed: ClientOp| {
        let begins = amount.begins(rng);
        stories.push(ClientScript {
            instance,
            begins,
            after,
            deed,
        });
        stories.len() - 1
    };
    for number in 0..amount.some(rng, (4, 8), (1, 3)) {
        let input = closed_input(rng);
        let deed = match rng.below(10) {
            0..5 => ClientOp::Run { input, delay: None },
            5 => {
                let delay = Some(rng.millis(100, 3_000));
                ClientOp::Run { input, delay }
            }
            6 | 7 => ClientOp::Pester { input },
            _ => {
                let force = rng.percent(30);
                ClientOp::End { input, force }
            }
        };
        add(rng, format!("run-{number}"), None, deed);
    }
    for number in 0..amount.some(rng, (1, 3), (0, 1)) {
        let instance = format!("ear-{number}");
        let (clients, orchestrations) = (rng.between(1, 3), rng.below(3));
        let senders = clients + orchestrations;
        let input = match rng.percent(50) {
            true => format!("hear:{senders}"),
            false => format!("ages:{senders}:"),
        };
        let deed = match rng.percent(70) {
            true => ClientOp::Run { input, delay: None },
            false => ClientOp::Pester { input },
        };
        let ear = add(rng, instance.clone(), None, deed);
        for _ in 0..clients {
            let events = rng.between(1, 8);
            add(rng, instance.clone(), None, ClientOp::Tell { events });
        }
        for sender in 0..orchestrations {
            let input = format!("tell:{instance}:{}", rng.between(1, 5));
            let deed = ClientOp::Run { input, delay: None };
            // An event for an instance that does not exist is dropped, so this script waits for the start.
            add(rng, format!("mouth-{number}-{sender}"), Some(ear), deed);
        }
    }
    for number in 0..amount.some(rng, (0, 2), (0, 1)) {
        let times = rng.between(2, 5);
        add(
            rng,
            format!("again-{number}"),
            None,
            ClientOp::Replace {
                input: Numbered::Always("seq:2".to_owned()),
                times,
            },
        );
    }
    for number in 0..amount.some(rng, (0, 2), (0, 1)) {
        let some = rng.between(1, 3);
        let deed = match rng.below(4) {
            0 => ClientOp::Purge {
                input: format!("seq:{some}"),
            },
            1 => ClientOp::Revive {
                input: format!("mix:{some}"),
                times: some,
            },
            2 => ClientOp::Rewind {
                input: format!("kin:{some}"),
            },
            _ => ClientOp::Rewind {
                input: format!("brittle:{some}"),
            },
        };
        add(rng, format!("kept-{number}"), None, deed);
    }
    let times = rng.between(2, 5);
    add(rng, "query".to_owned(), None, ClientOp::Query { times });
    stories
}

/// Returns the input of an orchestration that ends by itself.
fn closed_input(rng: &mut Rng) -> String {
    let some = rng.between(1, CHILDREN_MAX);
    match rng.below(6) {
        0 | 1 => format!("seq:{some}"),
        2 => format!("fan:{}", some * 3),
        3 => format!("timers:{some}:{}", rng.between(1, 2_500)),
        4 => format!("mix:{some}"),
        _ => format!("family:{some}"),
    }
}
