//! `longhaul cluster init`: writes a directory with configuration and certificates for each of the first nodes of a
//! cluster.
//!
//! ```text
//! longhaul-cluster/
//!   n1/  longhaul.toml                    ready for `longhaul server`
//!        node.pem, node.key, nodes.pem    its certificate and key, and the authority of all nodes
//!        server.pem, server.key, ca.pem   the certificate for clients, its key and their authority, the same on all nodes
//!        admin.key, metrics.key           the first key to sign in with and that for scrapers, the same on all nodes
//!   n2/  …
//! ```
//!
//! The keys of the authorities are not stored, so that they need not be protected. A node that is added later uses the certificate
//! of another node, because all certificates have the same DNS name.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use longhaul_config::{
    ClientTls, Config, Label, ListenTls, Loaded, MANUAL_URL, OptionalFile, OptionalTls, Peer,
    Plaintext, Tls, changes, partitions_for,
};
use longhaul_config::{ListenAddress, OptionalAddress};
use rcgen::KeyPair;

use crate::args::InitArgs;
use crate::certificates::{
    Authority, NODES_NAME, for_clients, new_authority, of_node, write_key, write_secret,
};
use crate::generated_credentials::random_key;

/// The directory for the files of a node on its machine.
const CONFIG_DIR: &str = "/etc/longhaul";
const DATA_DIR: &str = "/var/lib/longhaul";

const CONFIG: &str = "longhaul.toml";
const CERTIFICATE: &str = "node.pem";
const KEY: &str = "node.key";
const AUTHORITIES: &str = "nodes.pem";
const CLIENT_AUTHORITY: &str = "ca.pem";
const SERVER_CERTIFICATE: &str = "server.pem";
const SERVER_KEY: &str = "server.key";
const ADMIN_KEY: &str = "admin.key";
const METRICS_KEY: &str = "metrics.key";

/// The settings that every file shows, even with their defaults.
const SHOWN: [&str; 2] = ["auth.anonymous", "auth.anonymous_metrics"];

/// Runs `longhaul cluster init`.
///
/// # Errors
/// The list of nodes is invalid, or the directory exists or cannot be written.
pub fn run(args: &InitArgs) -> anyhow::Result<ExitCode> {
    if !(args.in_place && args.dir.exists()) {
        write(args)?;
    }
    let said = match args.in_place {
        true => format!("the files of the nodes are in {}\n", args.dir.display()),
        false => next_steps(args),
    };
    io::stdout().write_all(said.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// Writes the directory atomically.
fn write(args: &InitArgs) -> anyhow::Result<()> {
    let dir = std::path::absolute(&args.dir)?;
    ensure!(
        !dir.exists(),
        "{} exists already, and may contain the keys of a cluster; choose another directory with --dir",
        dir.display()
    );
    let authority = (!args.plain_text)
        .then(|| new_authority("Longhaul nodes"))
        .transpose()?;
    let shared = shared_files(args)?;
    let above = dir.parent().unwrap_or(&dir);
    let draft = tempfile::tempdir_in(above)
        .with_context(|| format!("cannot write in {}", above.display()))?;
    for node in &args.nodes {
        let node_dir = draft.path().join(&node.name);
        write_node(
            &node_dir,
            &config_of(node, args),
            authority.as_ref(),
            &shared,
        )
        .with_context(|| format!("cannot write the files of {}", node.name))?;
    }
    fs::rename(draft.keep(), &dir).with_context(|| format!("cannot make {}", dir.display()))
}

/// Returns the names and contents of the files that are the same on all nodes.
fn shared_files(args: &InitArgs) -> anyhow::Result<Vec<(&'static str, String)>> {
    let mut files = Vec::new();
    if args.has_keys() {
        files.extend([ADMIN_KEY, METRICS_KEY].map(|name| (name, random_key() + "\n")));
    }
    if args.has_client_tls() {
        let (authority, key) = (new_authority("Longhaul")?, KeyPair::generate()?);
        let hosts = args
            .nodes
            .iter()
            .map(|it| &it.address.host)
            .chain(&args.client_hosts);
        let certificate = for_clients(hosts.cloned(), &key, &authority)?;
        files.extend([
            (CLIENT_AUTHORITY, authority.pem()),
            (SERVER_CERTIFICATE, certificate.pem() + &authority.pem()),
            (SERVER_KEY, key.serialize_pem()),
        ]);
    }
    Ok(files)
}

fn write_node(
    node_dir: &Path,
    config: &Config,
    authority: Option<&Authority>,
    shared: &[(&str, String)],
) -> anyhow::Result<()> {
    Loaded::of(config.clone()).validate()?;
    fs::create_dir(node_dir)?;
    let intro = format!(
        "# All settings: {MANUAL_URL}reference/configuration.md, or `longhaul config show`.\n"
    );
    fs::write(
        node_dir.join(CONFIG),
        format!("{intro}{}", changes(config, &SHOWN)),
    )?;
    if let Some(authority) = authority {
        let key = KeyPair::generate()?;
        fs::write(node_dir.join(AUTHORITIES), authority.pem())?;
        let certificate = of_node(&config.node_name(), &[])?.signed_by(&key, authority)?;
        fs::write(node_dir.join(CERTIFICATE), certificate.pem())?;
        write_key(&node_dir.join(KEY), &key)?;
    }
    for (name, text) in shared {
        match name.ends_with(".key") {
            true => write_secret(&node_dir.join(name), text)?,
            false => fs::write(node_dir.join(name), text)?,
        }
    }
    Ok(())
}

fn config_of(node: &Peer, args: &InitArgs) -> Config {
    // Not the host in the list of nodes: on the machine itself, its name often resolves to a loopback address.
    let everywhere = match node.address.host.contains(':') {
        true => "::",
        false => "0.0.0.0",
    };
    let listen = |port| ListenAddress {
        host: everywhere.to_owned(),
        port,
    };
    let mut config = Config::server();
    config.node.data_dir = DATA_DIR.into();
    config.listen.grpc = listen(config.listen.grpc.port);
    config.listen.peers = OptionalAddress::On(listen(node.address.port));
    // Prometheus usually runs on another machine.
    config.listen.metrics.set_host(everywhere);
    config.cluster.name = Label(Some(node.name.clone()));
    config.cluster.peers.clone_from(&args.nodes);
    config.cluster.initial_partitions = args.partitions.unwrap_or(partitions_for(args.nodes.len()));
    config.cluster.plaintext = args.plain_text;
    let node_dir = match std::path::absolute(args.dir.join(&node.name)) {
        Ok(node_dir) if args.in_place => node_dir,
        _ => CONFIG_DIR.into(),
    };
    let file = |name: &str| node_dir.join(name);
    config.auth.anonymous = args.anonymous;
    config.auth.admin_key_file = OptionalFile(args.has_keys().then(|| file(ADMIN_KEY)));
    config.auth.metrics_key_file = OptionalFile(args.has_keys().then(|| file(METRICS_KEY)));
    config.listen.tls = match args.has_client_tls() {
        true => ListenTls::Files(ClientTls {
            certificate: file(SERVER_CERTIFICATE),
            key: file(SERVER_KEY),
            plaintext: Plaintext::FromLoopback,
        }),
        false => ListenTls::Off,
    };
    config.cluster.tls = OptionalTls((!args.plain_text).then(|| Tls {
        certificate: file(CERTIFICATE),
        key: file(KEY),
        authorities: file(AUTHORITIES),
        name: NODES_NAME.to_owned(),
    }));
    config
}

fn next_steps(args: &InitArgs) -> String {
    let dir = args.dir.display();
    let steps = args.nodes.iter().map(|Peer { name, address }| {
        format!(
            "on {}: copy {dir}/{name} there as {CONFIG_DIR}, then `longhaul server --config {CONFIG_DIR}/{CONFIG}`\n",
            address.host
        )
    });
    let steps: String = steps.collect();
    let key = match args.has_keys() {
        true => format!(" --key-file {CONFIG_DIR}/{ADMIN_KEY}"),
        false => String::new(),
    };
    let programs = match args.has_keys() {
        true => format!(
            "and create an API key for each application: `longhaul key create NAME --role contributor{key}`\n"
        ),
        false => String::new(),
    };
    let trust = match args.has_client_tls() {
        true => format!(
            "applications on other machines connect with https://, and must trust {CONFIG_DIR}/{CLIENT_AUTHORITY}\n"
        ),
        false => String::new(),
    };
    format!("{steps}then on any of them: `longhaul cluster wait{key}`\n{programs}{trust}")
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::sync::Arc;

    use longhaul_config::Anonymous;
    use longhaul_peer::{
        AddressBook, Class, ClusterId, GrpcConfig, GrpcLinks, GrpcSetup, Identity, Links, Tcp,
        Versions,
    };
    use longhaul_types::NodeId;
    use tokio::net::TcpListener;

    use super::*;
    use longhaul_node::peer_port::security;

    const NODES: [&str; 3] = ["n1=host1", "n2=host2:9000", "n3=[2001:db8::3]"];

    fn args(dir: &Path, plain_text: bool) -> InitArgs {
        let nodes = NODES.map(|text| Peer::with_usual_port(text).expect("valid"));
        InitArgs {
            nodes: nodes.into(),
            dir: dir.join("cluster"),
            plain_text,
            anonymous: Anonymous::Nothing,
            client_hosts: vec!["longhaul.example".to_owned()],
            no_client_tls: false,
            in_place: false,
            partitions: None,
        }
    }

    /// Reads the configuration of a node as the node does.
    fn read(args: &InitArgs, node: &str) -> Config {
        let file = args.dir.join(node).join(CONFIG);
        let loaded = Loaded::read(Config::server(), Some(&file), std::iter::empty());
        let loaded = loaded.expect("readable");
        loaded.validate().expect("valid");
        loaded.config
    }

    #[test]
    fn every_node_can_read_its_configuration() {
        for plain_text in [false, true] {
            let dir = tempfile::tempdir().expect("a directory");
            let args = args(dir.path(), plain_text);
            write(&args).expect("written");
            for node in &args.nodes {
                let mut expected = config_of(node, &args);
                expected.cluster.partitions = 32;
                assert_eq!(read(&args, &node.name), expected);
                let has = |file: &str| args.dir.join(&node.name).join(file).exists();
                assert_eq!((has(KEY), has(ADMIN_KEY)), (!plain_text, true));
            }
        }
    }

    #[test]
    fn other_machines_reach_the_metrics_but_not_the_dashboard() {
        let args = args(Path::new(""), false);
        for node in &args.nodes {
            let listen = config_of(node, &args).listen;
            let is_local = |address: &OptionalAddress| {
                let address = address.as_ref().expect("it is on");
                address.is_loopback()
            };
            assert!(!is_local(&listen.metrics), "{}", node.name);
            assert!(is_local(&listen.dashboard), "{}", node.name);
        }
    }

    #[test]
    fn clients_get_a_certificate_for_all_hosts_that_nodes_do_not_accept() {
        let dir = tempfile::tempdir().expect("a directory");
        let args = InitArgs {
            in_place: true,
            ..args(dir.path(), false)
        };
        write(&args).expect("written");
        let config = read(&args, "n2");
        let tls = config.listen.tls.files().expect("a certificate");
        let chain = fs::read(&tls.certificate).expect("there");
        let chain = longhaul_peer::certificates(&tls.certificate, &chain).expect("valid");
        assert_eq!(
            longhaul_auth::dns_names_of(&chain[0]),
            ["host1", "host2", "localhost", "longhaul.example"]
        );
        let [of_clients, of_nodes] = [CLIENT_AUTHORITY, AUTHORITIES]
            .map(|it| fs::read(args.dir.join("n2").join(it)).expect("there"));
        assert_ne!(of_clients, of_nodes);
    }

    #[test]
    fn nothing_is_ever_overwritten() {
        let dir = tempfile::tempdir().expect("a directory");
        let args = args(dir.path(), false);
        write(&args).expect("written");
        let key = args.dir.join("n1").join(KEY);
        let first = fs::read(&key).expect("there");
        let rejected = write(&args).expect_err("rejected").to_string();
        assert!(rejected.contains("--dir"), "{rejected}");
        assert_eq!(fs::read(&key).expect("there"), first);
    }

    #[test]
    fn nodes_with_the_same_name_are_rejected() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut args = args(dir.path(), false);
        args.nodes[1].name = "n1".to_owned();
        let rejected = write(&args).expect_err("rejected");
        assert!(
            format!("{rejected:#}").contains("must differ"),
            "{rejected:#}"
        );
        assert!(!args.dir.exists());
    }

    #[test]
    fn each_machine_is_told_what_to_do() {
        let steps = next_steps(&args(Path::new(""), false));
        let lines: Vec<&str> = steps.lines().collect();
        assert_eq!(lines.len(), NODES.len() + 3);
        assert!(lines[4].contains("longhaul key create"), "{steps}");
        assert!(
            lines[5].ends_with("must trust /etc/longhaul/ca.pem"),
            "{steps}"
        );
        assert_eq!(
            lines[1],
            "on host2: copy cluster/n2 there as /etc/longhaul, then `longhaul server --config /etc/longhaul/longhaul.toml`"
        );
    }

    #[tokio::test]
    async fn nodes_accept_each_others_certificates() {
        let dir = tempfile::tempdir().expect("a directory");
        let args = args(dir.path(), false);
        write(&args).expect("written");
        let book = AddressBook::default();
        let start = async |nth: u64| {
            let name = format!("n{nth}");
            let mut config = read(&args, &name);
            let tls = config.cluster.tls.0.as_mut().expect("certificates");
            let written = |path: &mut PathBuf| {
                let file = path.file_name().expect("a file").to_owned();
                *path = args.dir.join(&name).join(file);
            };
            written(&mut tls.certificate);
            written(&mut tls.key);
            written(&mut tls.authorities);
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
            let address = listener.local_addr().expect("bound").to_string();
            book.set(NodeId(nth), Some(address));
            let setup = GrpcSetup {
                identity: Identity {
                    cluster: ClusterId([1; 16]),
                    node: NodeId(nth),
                    incarnation: 1,
                    process: nth,
                    speaks: Versions::OURS,
                },
                config: GrpcConfig::default(),
                security: security(&config),
                addresses: Arc::new(book.clone()),
                dial: Arc::new(Tcp),
                listen: Box::new(listener),
            };
            GrpcLinks::start(setup).expect("usable")
        };
        let (first, second) = (start(1).await, start(2).await);
        let _incoming = second.accept(Class::Raft);
        let opened = first.open(NodeId(2), Class::Raft).await;
        assert!(opened.is_ok(), "{:?}", opened.err());
    }
}
