//! `longhaul config check` and `config keep-access`.

use std::sync::Arc;

use anyhow::{Context, ensure};
use longhaul_bucket::Bucket;
use longhaul_config::{Loaded, Restriction};
use longhaul_gateway::auth::Gate;
use longhaul_gateway::certificate_watch::CertificateWatch;
use longhaul_gateway::tls::ClientTls;
use longhaul_node::peer_port;
use longhaul_partition::SystemClock;
use toml_edit::{DocumentMut, Item, Value};

use crate::args::ConfigArgs;

/// Checks the configuration and the files that it names. Returns the report.
///
/// # Errors
/// A node would not start. The error also lists the defaults that reject clients.
pub fn check(args: &ConfigArgs) -> anyhow::Result<String> {
    let loaded = args.read()?;
    let restrictions = loaded.restrictions().into_iter().map(
        |Restriction {
             effect,
             key,
             lifted_by,
         }| { format!("{effect}; to lift this requirement, set {key} = {lifted_by}") },
    );
    let restrictions = Vec::from_iter(restrictions);
    let mut problems = problems(&loaded).map_err(|error| match restrictions.is_empty() {
        true => error,
        false => anyhow::anyhow!(
            "{}\nalso,\n  {}",
            longhaul_node::error_text(&error),
            restrictions.join("\n  ")
        ),
    })?;
    problems.extend(restrictions);
    Ok(match problems.is_empty() {
        true => "the configuration is valid\n".to_owned(),
        false => format!(
            "a node starts with this configuration, but\n  {}\n",
            problems.join("\n  ")
        ),
    })
}

/// Returns the problems of certificates and the bucket with which a node still starts.
fn problems(loaded: &Loaded) -> anyhow::Result<Vec<String>> {
    loaded.validate()?;
    if let Some(files) = peer_port::tls_files(&loaded.config) {
        let checked = files.check();
        checked.with_context(|| format!("cluster.tls ({})", loaded.origin("cluster.tls")))?;
    }
    let checked = ClientTls::load(&loaded.config);
    checked.with_context(|| format!("listen.tls ({})", loaded.origin("listen.tls")))?;
    Gate::new(loaded.config.auth.clone(), Arc::new(SystemClock))
        .context("a file of the section [auth]")?;
    let findings = CertificateWatch::load(&loaded.config)?.findings(&SystemClock);
    let backup = &loaded.config.backup;
    let of_bucket = backup
        .url
        .0
        .iter()
        .filter_map(|url| Bucket::check(url, &backup.access()).err());
    let of_bucket = of_bucket.map(|error| format!("it has no backup: {error}"));
    Ok(findings
        .into_iter()
        .map(|it| it.what)
        .chain(of_bucket)
        .collect())
}

/// Adds the settings to the configuration file with which clients keep the access that they had in release 0.5. Returns what it has added.
///
/// # Errors
/// The file cannot be read or written, or keeping the access would open the node to other machines.
pub fn keep_access(args: &ConfigArgs) -> anyhow::Result<String> {
    let path = args.file().context("name the file with --config")?;
    let text =
        longhaul_config::text_file::decoded(path).with_context(|| path.display().to_string())?;
    let mut document: DocumentMut = text.parse().with_context(|| path.display().to_string())?;
    // Release 0.5 had this name for its default.
    let is_auto = |it: &Item| {
        it.as_str()
            .is_some_and(|it| it.eq_ignore_ascii_case("auto"))
    };
    if let Some(auth) = document.get_mut("auth").and_then(Item::as_table_like_mut)
        && auth.get("anonymous").is_some_and(is_auto)
    {
        auth.remove("anonymous");
    }
    let loaded = args.parse(path, &document.to_string())?;
    let restrictions = loaded.restrictions();
    ensure!(
        !loaded.config.serves_network() || restrictions.iter().all(|it| it.key != "auth.anonymous"),
        "other machines can reach this node, and neither the file nor the environment sets auth.anonymous; set it, and run this command again"
    );
    let mut added = String::new();
    for Restriction { key, lifted_by, .. } in restrictions {
        let (section, name) = key.split_once('.').expect("keys have a section");
        document.entry(section).or_insert(toml_edit::table())[name] =
            toml_edit::value(lifted_by.parse::<Value>()?);
        added += &format!("  {key} = {lifted_by}\n");
    }
    if added.is_empty() {
        return Ok(added);
    }
    // For a rollback, because release 0.5 rejects some of the settings.
    let copy = format!("{}.before-0.6", path.display());
    std::fs::copy(path, &copy).with_context(|| copy.clone())?;
    // In place, which keeps the owner and the permissions.
    std::fs::write(path, document.to_string()).with_context(|| path.display().to_string())?;
    Ok(format!(
        "longhaul: so that your clients keep their access, {} now sets\n{added}The old file is {copy}. To secure this server, see {}operate/security.md#secure-a-running-server\n",
        path.display(),
        longhaul_config::MANUAL_URL
    ))
}
