//! Task hubs and their settings.

use longhaul_proto::cluster::v1::{self as proto, set_hub};
use longhaul_types::{HubId, HubName};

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
