//! Tests with tokens that are signed here: valid ones, and the known ways to forge them.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::json;

use super::*;

const NOW: u64 = 1_000_000;

struct Signer {
    pair: EcdsaKeyPair,
    random: SystemRandom,
    id: &'static str,
}

fn encoded(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

impl Signer {
    fn new(id: &'static str) -> Self {
        let random = SystemRandom::new();
        let scheme = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(scheme, &random).expect("a key");
        let pair = EcdsaKeyPair::from_pkcs8(scheme, pkcs8.as_ref(), &random).expect("valid");
        Self { pair, random, id }
    }

    fn jwk(&self) -> Value {
        let (x, y) = self.pair.public_key().as_ref()[1..].split_at(32);
        json!({
            "kty": "EC", "crv": "P-256", "kid": self.id, "x": encoded(x), "y": encoded(y),
        })
    }

    fn sign(&self, header: &Value, claims: &Value) -> String {
        let message = format!(
            "{}.{}",
            encoded(header.to_string()),
            encoded(claims.to_string())
        );
        let signature = self
            .pair
            .sign(&self.random, message.as_bytes())
            .expect("signed");
        format!("{message}.{}", encoded(signature))
    }
}

fn issuer() -> Issuer {
    Issuer {
        issuer: "https://id.example".to_owned(),
        audience: vec!["longhaul".to_owned()],
    }
}

fn claims() -> Value {
    json!({
        "iss": "https://id.example", "aud": "longhaul", "sub": "ann", "exp": NOW + 100,
    })
}

fn with(name: &str, value: Value) -> Value {
    let mut claims = claims();
    claims[name] = value;
    claims
}

fn set(keys: &[Value]) -> IssuerKeys {
    IssuerKeys::parse(json!({ "keys": keys }).to_string().as_bytes()).expect("keys")
}

#[test]
fn a_valid_token_proves_its_subject() {
    let signer = Signer::new("k1");
    let keys = set(&[signer.jwk()]);
    let header = json!({ "alg": "ES256", "kid": "k1" });
    for claims in [
        claims(),
        with("aud", json!(["other", "longhaul"])),
        with("exp", json!(NOW as f64 - 58.5)),
        with("nbf", json!(NOW + 59)),
    ] {
        let verified = issuer().verify(&signer.sign(&header, &claims), &keys, NOW);
        assert_eq!(
            verified.map(|it| it.subject).as_deref(),
            Ok("ann"),
            "{claims}"
        );
    }
    let without_id = json!({ "alg": "ES256" });
    assert!(
        issuer()
            .verify(&signer.sign(&without_id, &claims()), &keys, NOW)
            .is_ok()
    );
}

#[test]
fn wrong_claims_are_rejected_with_the_reason() {
    let signer = Signer::new("k1");
    let keys = set(&[signer.jwk()]);
    let header = json!({ "alg": "ES256", "kid": "k1" });
    for (name, value, says) in [
        ("exp", json!(NOW - 180), "expired 3m ago"),
        ("exp", Value::Null, "not a time"),
        ("nbf", json!(NOW + 120), "valid only in 2m"),
        ("aud", json!("other"), "expected [\"longhaul\"]"),
        (
            "iss",
            json!("https://evil.example"),
            "not from https://id.example",
        ),
    ] {
        let token = signer.sign(&header, &with(name, value));
        let rejected = issuer().verify(&token, &keys, NOW).expect_err(says);
        assert!(rejected.contains(says), "{rejected}");
    }
    let mut endless = claims();
    endless.as_object_mut().expect("claims").remove("exp");
    let rejected = issuer().verify(&signer.sign(&header, &endless), &keys, NOW);
    assert!(rejected.expect_err("rejected").contains("never expires"));
}

#[test]
fn forged_tokens_are_rejected() {
    let (signer, stranger) = (Signer::new("k1"), Signer::new("k1"));
    let keys = set(&[signer.jwk()]);
    let header = json!({ "alg": "ES256", "kid": "k1" });
    let valid = signer.sign(&header, &claims());
    let (message, signature) = valid.rsplit_once('.').expect("three parts");
    let (_, payload) = message.split_once('.').expect("three parts");

    let verified = issuer().verify(&valid, &keys, NOW);
    assert_eq!(verified.map(|it| it.subject).as_deref(), Ok("ann"));

    let mut forged = vec![(stranger.sign(&header, &claims()), "InvalidSignature")];
    // Without a signature.
    let none = encoded(json!({ "alg": "none" }).to_string());
    forged.extend([
        (format!("{none}.{payload}."), "signed with \"none\""),
        (
            format!("{none}.{payload}.{signature}"),
            "signed with \"none\"",
        ),
    ]);
    // The signature of another token.
    let other = encoded(with("sub", json!("bob")).to_string());
    let head = message.split_once('.').expect("three parts").0;
    forged.push((format!("{head}.{other}.{signature}"), "InvalidSignature"));
    // Signed with the public key as if it were a shared secret.
    let hs256 = encoded(json!({ "alg": "HS256", "kid": "k1" }).to_string());
    let message = format!("{hs256}.{payload}");
    let secret = hmac::Key::new(hmac::HMAC_SHA256, signer.pair.public_key().as_ref());
    let mac = encoded(hmac::sign(&secret, message.as_bytes()));
    forged.push((format!("{message}.{mac}"), "signed with \"HS256\""));
    // With an extension that must be understood.
    let critical = json!({ "alg": "ES256", "kid": "k1", "crit": ["b64"], "b64": false });
    forged.push((signer.sign(&critical, &claims()), "InvalidToken"));
    // With another key id, or with another algorithm of the same key.
    forged.push((
        signer.sign(&json!({ "alg": "ES256", "kid": "k2" }), &claims()),
        "has no key \"k2\"",
    ));
    forged.push((
        signer.sign(&json!({ "alg": "ES384", "kid": "k1" }), &claims()),
        "InvalidAlgorithm",
    ));
    for (token, reason) in forged {
        let rejected = issuer().verify(&token, &keys, NOW).expect_err(&token);
        assert!(rejected.contains(reason), "{reason}: {rejected}");
    }
}

#[test]
fn a_token_without_a_key_id_needs_a_single_key() {
    let (one, other) = (Signer::new("k1"), Signer::new("k2"));
    let keys = set(&[one.jwk(), other.jwk()]);
    let token = one.sign(&json!({ "alg": "ES256" }), &claims());
    let rejected = issuer().verify(&token, &keys, NOW).expect_err("rejected");
    assert!(rejected.contains("names no key"), "{rejected}");
    assert!(keys.has(Some("k2")) && !keys.has(Some("k3")) && !keys.has(None));
}

/// Signed by OpenSSL; the library's own tests do not cover the check with `ring`.
#[test]
fn signatures_of_the_usual_algorithms_are_checked() {
    let file = include_bytes!("../../testdata/algorithms.json");
    let keys = IssuerKeys::parse(file).expect("keys");
    let tokens = &serde_json::from_slice::<Value>(file).expect("JSON")["tokens"];
    let token = |algorithm: &str| tokens[algorithm].as_str().expect("a token").to_owned();
    for algorithm in [
        "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES384", "EdDSA",
    ] {
        let mut token = token(algorithm);
        assert_eq!(
            issuer()
                .verify(&token, &keys, NOW)
                .expect(algorithm)
                .subject,
            algorithm
        );
        let middle = token.len() - 20;
        let other = if token.as_bytes()[middle] == b'A' {
            "B"
        } else {
            "A"
        };
        token.replace_range(middle..=middle, other);
        assert!(issuer().verify(&token, &keys, NOW).is_err(), "{algorithm}");
    }
    let rejected = issuer()
        .verify(&token("ES512"), &keys, NOW)
        .expect_err("`ring` lacks it");
    assert!(rejected.contains("ES512"), "{rejected}");
}

#[test]
fn tokens_for_other_purposes_are_told_from_access_tokens() {
    let signer = Signer::new("k1");
    let keys = set(&[signer.jwk()]);
    let verify = |kind: &str, claims: &Value| {
        issuer().verify(
            &signer.sign(&json!({ "alg": "ES256", "typ": kind }), claims),
            &keys,
            NOW,
        )
    };
    assert!(verify("logout+jwt", &claims()).is_err());
    assert!(verify("JWT", &with("events", json!({}))).is_err());

    let of_sign_in = with("nonce", json!("n"));
    assert!(
        verify("JWT", &of_sign_in)
            .expect("valid")
            .is_id_token_of("longhaul")
    );
    assert!(
        !verify("at+jwt", &of_sign_in)
            .expect("valid")
            .is_id_token_of("longhaul")
    );
    assert!(
        !verify("JWT", &claims())
            .expect("valid")
            .is_id_token_of("longhaul")
    );

    for (name, value, says) in [
        ("sub", "", "no subject"),
        ("azp", "other", "issued to the client"),
        ("nonce", "m", "another sign-in"),
    ] {
        let mut claims = of_sign_in.clone();
        claims[name] = json!(value);
        let rejected = verify("JWT", &claims)
            .expect("signed")
            .check_id_token("longhaul", "n")
            .expect_err(says);
        assert!(rejected.contains(says), "{rejected}");
    }
    assert_eq!(
        verify("JWT", &of_sign_in)
            .expect("valid")
            .check_id_token("longhaul", "n"),
        Ok(())
    );
}

/// Otherwise a worker would open streams that end at once, as fast as it can.
#[test]
fn a_token_within_the_leeway_has_not_expired() {
    let signer = Signer::new("k1");
    let token = signer.sign(&json!({ "alg": "ES256" }), &with("exp", json!(NOW - 30)));
    assert_eq!(
        issuer()
            .verify(&token, &set(&[signer.jwk()]), NOW)
            .expect("valid")
            .expires,
        NOW + 30
    );
}

#[test]
fn sets_without_a_usable_key_are_rejected() {
    let encryption = json!({ "kty": "EC", "crv": "P-256", "use": "enc", "x": "AA", "y": "AA" });
    let shared = json!({ "kty": "oct", "k": "c2VjcmV0" });
    for bad in [
        json!({ "keys": [encryption, shared] }),
        json!({ "keys": [] }),
        json!([]),
    ] {
        assert!(
            IssuerKeys::parse(bad.to_string().as_bytes()).is_err(),
            "{bad}"
        );
    }
}
