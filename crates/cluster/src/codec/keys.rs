//! Keys with which programs and people sign in, and revocations.

use longhaul_auth::{
    HubPattern, KeyHash, KeyId, KeyRecord, Predecessor, Principal, Revocation, Revoke, RevokeKind,
    Role,
};
use longhaul_proto::cluster::v1 as proto;

use super::{DecodeFault, array, needed};

pub(super) fn key_message(key: &KeyRecord) -> proto::Key {
    proto::Key {
        id: key.id.as_str().to_owned(),
        name: key.name.clone(),
        hash: if key.disabled {
            vec![0; 32]
        } else {
            key.hash.0.to_vec()
        }
        .into(),
        disabled_hash: key.disabled.then(|| key.hash.0.to_vec().into()),
        role: key.role.name().to_owned(),
        hubs: key.hubs.iter().map(ToString::to_string).collect(),
        created: key.created,
        expires: key.expires,
    }
}

pub(super) fn key(message: proto::Key) -> Result<KeyRecord, DecodeFault> {
    let role: Role = message
        .role
        .parse()
        .map_err(|error| DecodeFault::new("the role of a key", error))?;
    let hubs = message.hubs.iter().map(|hub| hub.parse::<HubPattern>());
    let hubs = hubs.collect::<Result<_, _>>();
    Ok(KeyRecord {
        id: key_id(message.id)?,
        name: message.name,
        hash: KeyHash(array(
            "the hash of a key",
            message.disabled_hash.as_ref().unwrap_or(&message.hash),
        )?),
        disabled: message.disabled_hash.is_some(),
        role,
        hubs: hubs.map_err(|error| DecodeFault::new("the task hubs of a key", error))?,
        created: message.created,
        expires: message.expires,
    })
}

pub(super) fn predecessor_message(predecessor: &Predecessor) -> proto::Predecessor {
    proto::Predecessor {
        public_key: predecessor.public_key.to_vec().into(),
        until: predecessor.until,
    }
}

pub(super) fn predecessor(message: &proto::Predecessor) -> Result<Predecessor, DecodeFault> {
    Ok(Predecessor {
        public_key: array("the public key of a predecessor", &message.public_key)?,
        until: message.until,
    })
}

pub(super) fn key_id(id: String) -> Result<KeyId, DecodeFault> {
    id.try_into()
        .map_err(|error| DecodeFault::new("the id of a key", error))
}

pub(super) fn revoke_message(revoke: &Revoke) -> proto::Revoke {
    proto::Revoke {
        principal: Some(principal_message(&revoke.principal)),
        at: revoke.at,
        kind: Some(match revoke.kind {
            RevokeKind::LockOut => proto::revoke::Kind::LockOut(proto::Nothing {}),
            RevokeKind::LetIn => proto::revoke::Kind::LetIn(proto::Nothing {}),
            RevokeKind::SignOut(issued) => proto::revoke::Kind::SignOut(issued),
        }),
    }
}

pub(super) fn revoke(message: proto::Revoke) -> Result<Revoke, DecodeFault> {
    Ok(Revoke {
        principal: principal(message.principal)?,
        at: message.at,
        kind: match needed("the kind of a revocation", message.kind)? {
            proto::revoke::Kind::LockOut(_) => RevokeKind::LockOut,
            proto::revoke::Kind::LetIn(_) => RevokeKind::LetIn,
            proto::revoke::Kind::SignOut(issued) => RevokeKind::SignOut(issued),
        },
    })
}

pub(super) fn revocation_message(
    (principal, revocation): (&Principal, &Revocation),
) -> proto::Revocation {
    proto::Revocation {
        principal: Some(principal_message(principal)),
        locked_out_at: revocation.locked_out_at,
        issued_before: revocation.issued_before,
        sessions: revocation.sessions.iter().copied().collect(),
    }
}

pub(super) fn revocation(
    message: proto::Revocation,
) -> Result<(Principal, Revocation), DecodeFault> {
    let revocation = Revocation {
        locked_out_at: message.locked_out_at,
        issued_before: message.issued_before,
        sessions: message.sessions.into_iter().collect(),
    };
    Ok((principal(message.principal)?, revocation))
}

fn principal_message(principal: &Principal) -> proto::Principal {
    proto::Principal {
        issuer: principal.issuer.clone(),
        subject: principal.subject.clone(),
    }
}

fn principal(message: Option<proto::Principal>) -> Result<Principal, DecodeFault> {
    let proto::Principal { issuer, subject } = needed("a principal", message)?;
    Ok(Principal { issuer, subject })
}
