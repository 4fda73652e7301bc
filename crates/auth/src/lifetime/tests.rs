//! The rule for derived credentials, over any sequence of sign-ins, exchanges and revocations.

use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::{HubPattern, NewKey, Revoke, RevokeKind, Role};

/// Holders 0 and 1 have keys, 2 and 3 are people of an issuer.
const HOLDERS: usize = 4;

#[derive(Clone, Debug)]
enum Step {
    Wait(u64),
    /// The holder gets an original credential that lasts this long.
    SignIn(usize, u64),
    /// A credential is exchanged for a derived one. The number selects it.
    Exchange(usize, Derived),
    SignOut(usize),
    /// The key of a holder expires after this overlap.
    Rotate(usize, u64),
    RevokeKey(usize),
    LockOut(usize),
    LetIn(usize),
    EndAll,
}

fn step() -> impl Strategy<Value = Step> {
    let seconds = || prop_oneof![0..3_u64, 0..2 * ACCESS_SECONDS, 0..2 * SESSION_SECONDS];
    let derived = prop_oneof![Just(Derived::AccessToken), Just(Derived::Session)];
    prop_oneof![
        3 => seconds().prop_map(Step::Wait),
        3 => (0..HOLDERS, seconds()).prop_map(|(holder, life)| Step::SignIn(holder, life)),
        8 => (any::<usize>(), derived).prop_map(|(nth, derived)| Step::Exchange(nth, derived)),
        2 => any::<usize>().prop_map(Step::SignOut),
        1 => (0..2_usize, seconds()).prop_map(|(holder, overlap)| Step::Rotate(holder, overlap)),
        1 => (0..2_usize).prop_map(Step::RevokeKey),
        1 => (2..HOLDERS).prop_map(Step::LockOut),
        1 => (2..HOLDERS).prop_map(Step::LetIn),
        1 => Just(Step::EndAll),
    ]
}

fn key(holder: usize) -> NewKey {
    NewKey::from_random([u8::try_from(holder).expect("small"); 40])
}

fn key_id(holder: usize) -> crate::KeyId {
    crate::KeyId::of_key(&key(holder).text).expect("a key")
}

fn identity(holder: usize) -> Identity {
    match holder {
        0 | 1 => Identity::Key {
            id: key_id(holder),
            name: holder.to_string(),
        },
        _ => Identity::Token {
            issuer: "corp".to_owned(),
            subject: holder.to_string(),
            name: None,
            claims: Default::default(),
        },
    }
}

fn policy() -> Policy {
    let record = |holder| key(holder).record("key", Role::Reader, vec![HubPattern::all()], 0, None);
    Policy {
        keys: (0..2)
            .map(|holder| (key_id(holder), record(holder)))
            .collect(),
        issuers: ["corp".to_owned()].into(),
        ..Policy::default()
    }
}

/// A credential, and the time from which it must be rejected by the rule.
struct Held {
    holder: usize,
    credential: Credential,
    deadline: u64,
}

struct World {
    policy: Policy,
    now: u64,
    held: Vec<Held>,
    locked_out: [bool; HOLDERS],
}

impl World {
    fn accepted(&self, credential: &Credential) -> Option<Caller> {
        self.policy
            .caller(credential.clone())
            .ok()
            .filter(|caller| !caller.has_expired(self.now))
    }

    fn end(&mut self, at: u64, ends: impl Fn(&Held) -> bool) {
        for held in self.held.iter_mut().filter(|held| ends(held)) {
            held.deadline = held.deadline.min(at);
        }
    }

    fn revoke(&mut self, holder: usize, kind: RevokeKind) {
        let principal = identity(holder).principal().expect("signed in");
        let at = self.policy.newest_issue_time(self.now);
        self.policy
            .revocations
            .apply(Revoke {
                principal,
                at,
                kind,
            })
            .expect("room");
    }

    fn take(&mut self, step: &Step) {
        let now = self.now;
        let is_derived = |held: &Held| held.credential.issued.is_some();
        match *step {
            Step::Wait(seconds) => self.now += seconds,
            Step::SignIn(holder @ (0 | 1), _) => {
                let deadline = self
                    .policy
                    .keys
                    .get(&key_id(holder))
                    .map_or(0, |key| key.expires.unwrap_or(u64::MAX));
                let credential = Credential::original(identity(holder), CredentialKind::Key, None);
                self.held.push(Held {
                    holder,
                    credential,
                    deadline,
                });
            }
            Step::SignIn(holder, life) => {
                let credential =
                    Credential::original(identity(holder), CredentialKind::Token, Some(now + life));
                self.held.push(Held {
                    holder,
                    credential,
                    deadline: now + life,
                });
            }
            Step::Exchange(nth, derived) => self.exchange(nth, derived),
            Step::SignOut(nth) => {
                let nth = nth % self.held.len().max(1);
                let Some(held) = self.held.get_mut(nth) else {
                    return;
                };
                if let (CredentialKind::Session, Some(issued)) =
                    (held.credential.kind, held.credential.issued)
                {
                    held.deadline = 0;
                    let holder = held.holder;
                    self.revoke(holder, RevokeKind::SignOut(issued));
                }
            }
            Step::Rotate(holder, overlap) => {
                if let Some(key) = self.policy.keys.get_mut(&key_id(holder)) {
                    key.expires = Some(key.expires.unwrap_or(u64::MAX).min(now + overlap));
                }
                self.end(now + overlap, |held| held.holder == holder);
            }
            Step::RevokeKey(holder) => {
                self.policy.keys.remove(&key_id(holder));
                self.end(0, |held| held.holder == holder);
            }
            Step::LockOut(holder) => {
                self.revoke(holder, RevokeKind::LockOut);
                self.locked_out[holder] = true;
                self.end(0, |held| held.holder == holder && is_derived(held));
            }
            Step::LetIn(holder) => {
                self.revoke(holder, RevokeKind::LetIn);
                self.locked_out[holder] = false;
            }
            Step::EndAll => {
                self.policy.sessions_since = self.policy.newest_issue_time(now) + 1;
                self.end(0, is_derived);
            }
        }
    }

    fn exchange(&mut self, nth: usize, derived: Derived) {
        let Some(from) = self.held.get(nth % self.held.len().max(1)) else {
            return;
        };
        let Some(caller) = self.accepted(&from.credential) else {
            return;
        };
        let proof = self.policy.derive(&caller, derived, self.now);
        assert_eq!(
            proof.is_err(),
            from.credential.issued.is_some(),
            "only originals are exchanged"
        );
        let Ok(proof) = proof else { return };
        let deadline = match (derived, from.credential.kind) {
            (Derived::AccessToken, CredentialKind::Token) => self.now + ACCESS_SECONDS,
            (Derived::AccessToken, _) => from.deadline.min(self.now + ACCESS_SECONDS),
            (Derived::Session, _) => from.deadline.min(self.now + SESSION_SECONDS),
        };
        let (holder, credential) = (from.holder, proof.credential(derived));
        assert!(
            self.accepted(&credential).is_some(),
            "a new credential counts"
        );
        self.held.push(Held {
            holder,
            credential,
            deadline,
        });
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn nothing_outlives_its_credential(steps in prop::collection::vec(step(), 1..40)) {
        let mut world = World { policy: policy(), now: 1_800_000_000, held: Vec::new(), locked_out: [false; HOLDERS] };
        for step in &steps {
            world.take(step);
            for held in &world.held {
                let must_be_rejected = held.deadline <= world.now || world.locked_out[held.holder];
                prop_assert!(!must_be_rejected || world.accepted(&held.credential).is_none(), "{:?} after {step:?}", held.credential);
            }
        }
    }
}

#[test]
fn one_pod_is_locked_out_by_its_name() {
    let mut policy = policy();
    let pod = |policy: &Policy, name: &str| {
        let claims = json!({ "kubernetes.io": { "namespace": "shop", "pod": { "name": name } } });
        let identity = policy.identity(
            "corp",
            "system:serviceaccount:shop:web",
            claims.as_object().expect("an object"),
        );
        policy.caller(Credential::original(identity, CredentialKind::Token, None))
    };
    let principal = crate::Principal {
        issuer: "corp".to_owned(),
        subject: "shop/web-0".to_owned(),
    };
    policy
        .revocations
        .apply(Revoke {
            principal,
            at: 0,
            kind: RevokeKind::LockOut,
        })
        .expect("room");
    assert!(pod(&policy, "web-0").is_err());
    assert!(pod(&policy, "web-1").is_ok());
}

#[test]
fn identities_keep_only_the_values_that_grants_ask_for() {
    let grant = |has| json!({ "role": "reader", "hubs": ["*"], "issuer": "corp", "claim": "groups", "has": has });
    let grants = serde_json::from_value(json!([grant("7"), grant("other")])).expect("grants");
    let policy = Policy { grants, ..policy() };
    let caller = |claims: serde_json::Value| {
        let identity = policy.identity("corp", "ann", claims.as_object().expect("an object"));
        policy
            .caller(Credential::original(identity, CredentialKind::Token, None))
            .expect("accepted")
    };
    let member = caller(
        json!({ "groups": Vec::from_iter((0..200).map(|group| group.to_string())), "photo": "…" }),
    );
    let Identity::Token { claims, .. } = member.identity() else {
        panic!("a token")
    };
    assert_eq!(json!(claims), json!({ "groups": ["7"] }));
    assert_eq!(
        (member.permissions.is_empty(), member.problem),
        (false, None)
    );

    let overage = caller(json!({ "_claim_names": { "groups": "src1" } }));
    assert!(overage.problem.expect("a reason").contains("too many"));
}
