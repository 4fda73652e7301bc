//! The jobs that run for as long as a node: deleting the content of removed hubs, retention, removing purged data
//! from the disk, the scrub, limiting held logs, the disk reserve for the next start, sharing the names of held entities, and
//! looking for a second cluster and for deadlocks on the slots of task queues.

use std::sync::Arc;

use longhaul_cluster::formation::FormationTransport;
use longhaul_config::Config;
use tokio_util::task::AbortOnDropHandle;

use crate::data_dir::DataDir;
use crate::held_logs::HeldLogs;
use crate::hubs::{deletion, retention};
use crate::node::Node;
use crate::reclaim::Reclaimer;
use crate::{full_disk, membership};

/// The running jobs. They end when this is dropped.
#[derive(Default)]
pub(crate) struct Background {
    jobs: Vec<AbortOnDropHandle<()>>,
}

impl Background {
    /// Starts the jobs. Must be called within a tokio runtime.
    pub(crate) fn start(
        config: &Config,
        node: &Node,
        data: &DataDir,
        calls: Arc<dyn FormationTransport>,
    ) -> Self {
        let (partitions, router) = (node.partitions.clone(), node.router.clone());
        let leadership = node.meta.leadership();
        let deletion = deletion::run(
            node.hubs.clone(),
            move || leadership.borrow().is_leader,
            move |hub| {
                let router = router.clone();
                async move { router.remove_hub(hub).await }
            },
        );
        let health = node.storage_health.clone();
        let (hubs, router) = (node.hubs.clone(), node.router.clone());
        let retention = retention::run(node.hubs.clone(), health, move |hub, policy| {
            let (partitions, hubs, router) = (partitions.clone(), hubs.clone(), router.clone());
            async move {
                if partitions
                    .task_queues()
                    .of(hub)
                    .pause_of_restore()
                    .is_some()
                {
                    return Ok(0);
                }
                retention::purge((&hubs, &router), hub, &policy).await
            }
        });
        let reserve = full_disk::maintain_reserve(
            data.reserve(),
            node.partitions.clone(),
            node.files.clone(),
        );
        let reclaimer = Reclaimer {
            partitions: node.partitions.clone(),
            files: node.files.clone(),
        };
        let erasing = reclaimer
            .clone()
            .erase_regularly(config.storage.erase_within, node.machine.clock.clone());
        let asking = node.second_cluster.clone().watch(
            calls,
            membership::peers(config),
            node.catalog.clone(),
        );
        let held_logs = HeldLogs {
            partitions: node.partitions.clone(),
            files: node.files.clone(),
            disk: node.machine.disk.clone(),
            log_dir: data.wal_dir(),
            bytes_max: config.wal.hold_max.set().map(|it| it.0),
        };
        let sharing = node
            .router
            .clone()
            .share_held_entities(node.machine.clock.clone());
        let (files, clock) = (node.files.clone(), node.machine.clock.clone());
        let scrubbing = node.scrubs.clone().run(files, clock);
        Self {
            jobs: vec![
                AbortOnDropHandle::new(tokio::spawn(scrubbing)),
                AbortOnDropHandle::new(tokio::spawn(held_logs.run())),
                AbortOnDropHandle::new(tokio::spawn(asking)),
                AbortOnDropHandle::new(tokio::spawn(node.hubs.clone().finish_configured())),
                AbortOnDropHandle::new(tokio::spawn(deletion)),
                AbortOnDropHandle::new(tokio::spawn(retention)),
                AbortOnDropHandle::new(tokio::spawn(node.router.clone().resolve_deadlocks())),
                AbortOnDropHandle::new(tokio::spawn(sharing)),
                AbortOnDropHandle::new(tokio::spawn(reclaimer.make_room())),
                AbortOnDropHandle::new(tokio::spawn(erasing)),
                reserve,
            ],
        }
    }

    /// Adds a job that ends with the others.
    pub(crate) fn add(&mut self, job: AbortOnDropHandle<()>) {
        self.jobs.push(job);
    }

    /// Stops the jobs, and returns when none of them uses the partitions any more. The next start continues their work.
    pub(crate) async fn stop(self) {
        for job in &self.jobs {
            job.abort();
        }
        for job in self.jobs {
            let _ = job.await;
        }
    }
}
