//! Task hubs and their settings.

use longhaul_proto::cluster::v1::{self as proto, set_hub};
use longhaul_types::{HubId, HubName, OnCodeMismatch};

use super::queues::{queues, queues_message};
use super::{DecodeFault, hub_name, needed};
use crate::catalog::{Command, Hub, HubSetting, HubSettings, Hubs, Keep};

pub(super) fn hubs_message(hubs: &Hubs) -> proto::Hubs {
    let listed = hubs.list().map(|hub| proto::Hub {
        id: hub.id.0,
        name: hub.name.as_str().to_owned(),
        payload_bytes: hub.settings.payload_bytes,
        retention: hub.settings.retention.map(keep_message),
        queues: queues_message(&hub.queues),
        holds_on_code_mismatch: hub.settings.on_code_mismatch.map(holds),
    });
    proto::Hubs {
        last_id: hubs.last_id,
        listed: listed.collect(),
        doomed: hubs.being_deleted().map(|hub| hub.0).collect(),
    }
}

pub(super) fn hubs(message: proto::Hubs) -> Result<Hubs, DecodeFault> {
    let listed = message.listed.into_iter().map(|hub| {
        let hub = Hub {
            id: HubId(hub.id),
            name: hub_name(&hub.name)?,
            settings: HubSettings {
                payload_bytes: hub.payload_bytes,
                retention: hub.retention.map(keep),
                on_code_mismatch: hub.holds_on_code_mismatch.map(on_code_mismatch),
            },
            queues: queues(hub.queues)?.into(),
        };
        Ok((hub.name.folded(), hub))
    });
    Ok(Hubs {
        last_id: message.last_id,
        by_folded_name: listed.collect::<Result<_, _>>()?,
        being_deleted: message.doomed.into_iter().map(HubId).collect(),
    })
}

pub(super) fn set_hub_message(name: &HubName, setting: HubSetting) -> proto::SetHub {
    let setting = match setting {
        HubSetting::PayloadBytes(bytes) => {
            set_hub::Setting::PayloadLimit(set_hub::PayloadLimit { bytes })
        }
        HubSetting::Retention(keep) => set_hub::Setting::Retention(set_hub::Retention {
            keep: keep.map(keep_message),
        }),
        HubSetting::OnCodeMismatch(choice) => {
            set_hub::Setting::OnCodeMismatch(set_hub::OnCodeMismatch {
                holds: choice.map(holds),
            })
        }
    };
    proto::SetHub {
        name: name.as_str().to_owned(),
        setting: Some(setting),
    }
}

pub(super) fn set_hub(message: proto::SetHub) -> Result<Command, DecodeFault> {
    let setting = match needed("the setting of a task hub", message.setting)? {
        set_hub::Setting::PayloadLimit(limit) => HubSetting::PayloadBytes(limit.bytes),
        set_hub::Setting::Retention(retention) => HubSetting::Retention(retention.keep.map(keep)),
        set_hub::Setting::OnCodeMismatch(choice) => {
            HubSetting::OnCodeMismatch(choice.holds.map(on_code_mismatch))
        }
    };
    Ok(Command::SetHub(hub_name(&message.name)?, setting))
}

fn keep_message(keep: Keep) -> proto::Keep {
    proto::Keep {
        seconds: keep.age().map(|age| age.as_secs()),
    }
}

fn keep(message: proto::Keep) -> Keep {
    message.seconds.map_or(Keep::Forever, Keep::Seconds)
}

fn holds(choice: OnCodeMismatch) -> bool {
    choice == OnCodeMismatch::Hold
}

fn on_code_mismatch(holds: bool) -> OnCodeMismatch {
    match holds {
        true => OnCodeMismatch::Hold,
        false => OnCodeMismatch::Fail,
    }
}

#[cfg(test)]
mod tests {
    use longhaul_types::PartitionCount;

    use super::*;
    use crate::catalog::{Catalog, ClusterSpec};
    use crate::{decode_commands, encode_commands};

    #[test]
    fn the_setting_for_code_mismatches_survives_snapshots_and_backups() {
        let name = HubName::parse("orders").expect("a name");
        let mut empty = Catalog::new(ClusterSpec {
            cluster_id: [1; 16],
            partitions: PartitionCount::new(1).expect("a power of two"),
            replicas: 1,
            token_key: [2; 32],
        });
        empty.apply(Command::CreateHub(name.clone()));
        for choice in [Some(OnCodeMismatch::Hold), Some(OnCodeMismatch::Fail), None] {
            let (mut catalog, mut restored) = (empty.clone(), empty.clone());
            catalog.apply(Command::SetHub(
                name.clone(),
                HubSetting::OnCodeMismatch(choice),
            ));
            let backup = encode_commands(&catalog.keys_and_settings());
            for command in decode_commands(&backup).expect("valid") {
                restored.apply(command);
            }
            for copy in [
                restored.hubs,
                hubs(hubs_message(&catalog.hubs)).expect("valid"),
            ] {
                let settings = copy.get(&name).expect("listed").settings;
                assert_eq!(settings.on_code_mismatch, choice);
            }
        }
    }
}
