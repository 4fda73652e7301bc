//! Checks the limits of values and the relations between them. The message about a violated relation names both keys.

use longhaul_auth::CERTIFICATES;

use super::problem::Problem;
use super::retention::AGE_MAX;
use super::{Age, ListenTls, Loaded, Origin, Peer, keys};

/// Returns a message for every violated limit and relation.
pub(super) fn problems(loaded: &Loaded) -> Vec<Problem> {
    let mut check = Check {
        loaded,
        problems: Vec::new(),
    };
    check.limits();
    check.sizes();
    check.peers();
    check.ports();
    check.sign_in();
    check.client_tls();
    check.problems.into_iter().map(Problem).collect()
}

struct Check<'a> {
    loaded: &'a Loaded,
    problems: Vec<String>,
}

impl Check<'_> {
    /// Returns the key, and where it was set.
    fn at(&self, path: &str) -> String {
        match self.loaded.origin(path) {
            Origin::Default => path.to_owned(),
            origin => format!("{path} ({origin})"),
        }
    }

    /// Returns the value of a key, as it is written in the environment.
    fn value(&self, path: &str) -> String {
        let key = keys::find(path).expect("only keys that exist are checked");
        (key.toml)(&self.loaded.config).replace('"', "")
    }

    /// Adds a problem that begins with a key.
    fn report(&mut self, path: &str, rest: &str) {
        self.problems.push(self.at(path) + rest);
    }

    fn must_be(&mut self, path: &str, limit: &str) {
        self.report(
            path,
            &format!(" is {}, but must be {limit}", self.value(path)),
        );
    }

    fn limits(&mut self) {
        let config = &self.loaded.config;
        for key in keys::all() {
            if let Some(limit) = (key.limit)().filter(|limit| !(limit.admits)(config)) {
                self.must_be(key.path, &limit.text);
            }
        }
        for (path, age) in config.retention.ages() {
            if matches!(age, Age::After(time) if time > AGE_MAX) {
                self.report(
                    path,
                    &format!(" has {age}, but must be at most 100 years, or never"),
                );
            }
        }
    }

    fn sizes(&mut self) {
        let config = &self.loaded.config;
        let (grpc, wal, storage, limits) =
            (&config.grpc, &config.wal, &config.storage, &config.limits);
        let mut compare = |is_too_large: bool, path: &str, relation: &str, other: &str| {
            if is_too_large {
                self.must_be(
                    path,
                    &format!(
                        "{relation} {}, which is {}",
                        self.at(other),
                        self.value(other)
                    ),
                );
            }
        };
        compare(
            grpc.stream_window > grpc.connection_window,
            "grpc.stream_window",
            "at most",
            "grpc.connection_window",
        );
        compare(
            wal.batch_size > wal.segment_size,
            "wal.batch_size",
            "at most",
            "wal.segment_size",
        );
        compare(
            storage.partition_write_buffer > storage.write_buffers,
            "storage.partition_write_buffer",
            "at most",
            "storage.write_buffers",
        );
        compare(
            limits.payload >= limits.message,
            "limits.payload",
            "below",
            "limits.message",
        );
    }

    fn peers(&mut self) {
        let config = &self.loaded.config;
        let peers = &config.cluster.peers;
        for (nth, peer) in peers.iter().enumerate() {
            let same = |other: &&Peer| other.name == peer.name || other.address == peer.address;
            if let Some(other) = peers[..nth].iter().find(same) {
                self.report(
                    "cluster.peers",
                    &format!(" has {other} and {peer}, but names and addresses must differ"),
                );
            }
        }
        let is_named = config.cluster.name.0.is_some();
        if is_named && !peers.is_empty() && config.peers_address().is_none() {
            let listen = self.at("listen.peers");
            let rest = format!(
                " does not list this node, so {listen} must say where it listens for other nodes"
            );
            self.report("cluster.peers", &rest);
        }
    }

    fn ports(&mut self) {
        let listen = &self.loaded.config.listen;
        let addresses = [
            ("listen.grpc", Some(&listen.grpc)),
            ("listen.dashboard", listen.dashboard.as_ref()),
            ("listen.metrics", listen.metrics.as_ref()),
            ("listen.peers", listen.peers.as_ref()),
        ];
        for (nth, (later, address)) in addresses.iter().enumerate() {
            for (earlier, other) in &addresses[..nth] {
                if let Some((other, _)) = other.zip(*address).filter(|(a, b)| a.collides_with(b)) {
                    let (later, port) = (self.at(later), other.port);
                    self.report(
                        earlier,
                        &format!(" and {later} both have port {port}, but must differ"),
                    );
                }
            }
        }
    }

    fn sign_in(&mut self) {
        let config = &self.loaded.config;
        let (auth, issuers) = (&config.auth, &config.auth.issuers.0);
        for grant in &auth.grants.0 {
            if let Err(error) = grant.check(issuers.keys()) {
                self.report("auth.grants", &format!(": {error}"));
            }
        }
        for (name, issuer) in issuers {
            if issuer.audience.is_empty() {
                let rest = format!(
                    ": the issuer {name} needs an audience; without one, tokens for other applications would be accepted"
                );
                self.report("auth.issuers", &rest);
            }
            if name == CERTIFICATES {
                let rest = format!(
                    ": no issuer can be named {CERTIFICATES}, which stands for client certificates in grants"
                );
                self.report("auth.issuers", &rest);
            }
        }
        if let Some(sign_in) = &auth.sign_in.0
            && !issuers.contains_key(&sign_in.issuer)
        {
            let (name, issuers) = (&sign_in.issuer, self.at("auth.issuers"));
            self.report(
                "auth.sign_in",
                &format!(": there is no issuer named {name} in {issuers}"),
            );
        }
    }

    fn client_tls(&mut self) {
        let config = &self.loaded.config;
        let is_generated = config.generated_tls().is_some();
        if is_generated && config.is_clustered() {
            let need = match config.listen.tls {
                ListenTls::Auto => {
                    " must be set, because this node of a cluster accepts API keys on a network address"
                }
                _ => " needs a certificate and a key, because only a single node generates them",
            };
            let fix = "set it to { certificate = \"…\", key = \"…\" }, or to \"off\" to accept keys unencrypted, as behind a proxy \
                       or a service mesh";
            self.report("listen.tls", &format!("{need}; {fix}"));
        }
        if config.auth.authorities.0.is_some()
            && config.listen.tls.files().is_none()
            && !is_generated
        {
            let tls = self.at("listen.tls");
            self.report(
                "auth.authorities",
                &format!(" needs {tls}, because only TLS has client certificates"),
            );
        }
    }
}
