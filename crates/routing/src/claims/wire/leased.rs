//! Encodes the leases that nodes report to a new leader.

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use longhaul_dispatch::claims::{Leased, LeasedByStream, LeasesRequest};
use longhaul_dispatch::{LeaseHolder, LeaseId, StreamLease, UNSEEN_MAX, WorkKind, WorkerIdentity};
use longhaul_engine::InstanceKey;
use longhaul_proto::routing::v1 as proto;
use longhaul_types::{HashRange, HubId, InstanceId, PartitionId};
use prost::Message;
use tokio::time::Instant;

use super::{Malformed, kind_of, profile_from_wire, profile_to_wire};
use crate::claims::LEASES_KIND;

/// Encodes a new leader's request for the leases of its partition, with its first byte.
pub(in crate::claims) fn encode_request(request: LeasesRequest) -> Bytes {
    let request = proto::LeasesRequest {
        range: Some(proto::leases_request::Range {
            first: request.range.first(),
            bits: request.range.bits().into(),
        }),
        partition: request.partition.0.into(),
        term: Some(request.term),
    };
    let mut out = BytesMut::with_capacity(1 + request.encoded_len());
    out.put_u8(LEASES_KIND);
    request.encode_raw(&mut out);
    out.freeze()
}

/// Decodes such a request, without its first byte.
pub(in crate::claims) fn decode_request(bytes: Bytes) -> Result<LeasesRequest, Malformed> {
    let proto::LeasesRequest {
        partition,
        range,
        term,
    } = proto::LeasesRequest::decode(bytes)?;
    let range = range.ok_or(Malformed::Missing("a range"))?;
    Ok(LeasesRequest {
        partition: partition_from_wire(partition)?,
        range: HashRange::around(range.first, u8::try_from(range.bits).unwrap_or(u8::MAX)),
        term: term.ok_or(Malformed::Missing("a term"))?,
    })
}

/// Encodes the numbers of the leases that a leader has not taken over.
pub(super) fn encode_ended(numbers: Vec<u64>) -> Bytes {
    proto::LeasesEnded { numbers }.encode_to_vec().into()
}

pub(in crate::claims) fn decode_ended(bytes: Bytes) -> Result<Vec<u64>, Malformed> {
    Ok(proto::LeasesEnded::decode(bytes)?.numbers)
}

pub(super) fn to_wire(leased: Leased) -> proto::Leased {
    let streams = leased.streams.into_iter();
    let streams = streams.map(|of| proto::LeasedByStream {
        stream: of.stream,
        profile: Some(profile_to_wire(of.profile)),
        leases: of.leases.iter().map(lease_to_wire).collect(),
    });
    proto::Leased {
        partition: leased.partition.0.into(),
        streams: streams.collect(),
        reconnecting: reconnecting_to_wire(&leased.reconnecting),
    }
}

/// Encodes the leases of workers that reconnect, each with the time that is left for that.
pub(super) fn reconnecting_to_wire(leases: &[StreamLease]) -> Vec<proto::Reconnecting> {
    let to_wire = |lease: &StreamLease| {
        let (left, worker) = match lease.holder {
            LeaseHolder::Reconnecting { until, worker } => {
                (until.duration_since(Instant::now()), worker)
            }
            LeaseHolder::Stream(_) => (Duration::ZERO, None),
        };
        proto::Reconnecting {
            hub_id: lease.key.hub.0,
            lease: Some(lease_to_wire(lease)),
            millis: u64::try_from(left.as_millis()).unwrap_or(u64::MAX),
            worker: worker
                .map(|it| Bytes::copy_from_slice(&it.0))
                .unwrap_or_default(),
        }
    };
    leases.iter().map(to_wire).collect()
}

pub(super) fn reconnecting_from_wire(
    leases: Vec<proto::Reconnecting>,
) -> Result<Vec<StreamLease>, Malformed> {
    let from_wire = |it: proto::Reconnecting| {
        let left = Duration::from_millis(it.millis).min(UNSEEN_MAX);
        let until = Instant::now() + left;
        let lease = it.lease.ok_or(Malformed::Missing("a lease"))?;
        let worker = it.worker[..].try_into().ok().map(WorkerIdentity);
        lease_from_wire(
            lease,
            HubId(it.hub_id),
            LeaseHolder::Reconnecting { until, worker },
        )
    };
    leases.into_iter().map(from_wire).collect()
}

pub(super) fn from_wire(leased: proto::Leased) -> Result<Leased, Malformed> {
    let mut streams = Vec::with_capacity(leased.streams.len());
    for of in leased.streams {
        let profile = profile_from_wire(of.profile.ok_or(Malformed::Missing("a profile"))?);
        let holder = LeaseHolder::Stream(of.stream);
        let leases = of.leases.into_iter();
        let leases = leases.map(|lease| lease_from_wire(lease, profile.hub, holder));
        streams.push(LeasedByStream {
            stream: of.stream,
            leases: leases.collect::<Result<_, _>>()?,
            profile,
        });
    }
    Ok(Leased {
        partition: partition_from_wire(leased.partition)?,
        streams,
        reconnecting: reconnecting_from_wire(leased.reconnecting)?,
    })
}

fn partition_from_wire(partition: u32) -> Result<PartitionId, Malformed> {
    let partition = partition.try_into();
    partition.map_or(Err(Malformed::Value("a partition")), |id| {
        Ok(PartitionId(id))
    })
}

fn lease_to_wire(lease: &StreamLease) -> proto::Lease {
    let (number, nonce) = lease.id.parts();
    proto::Lease {
        kind: WorkKind::Activity as u32,
        instance_id: lease.key.id.as_str().to_owned(),
        number,
        nonce,
        doubt_seconds: lease.doubt_max.map(|it| it.as_secs()),
    }
}

fn lease_from_wire(
    lease: proto::Lease,
    hub: HubId,
    holder: LeaseHolder,
) -> Result<StreamLease, Malformed> {
    if kind_of(lease.kind)? != WorkKind::Activity {
        return Err(Malformed::Value("the kind of a lease"));
    }
    Ok(StreamLease {
        key: InstanceKey::new(hub, InstanceId::trusted(lease.instance_id)),
        id: LeaseId::from_parts(lease.number, lease.nonce),
        holder,
        doubt_max: lease.doubt_seconds.map(Duration::from_secs),
    })
}
