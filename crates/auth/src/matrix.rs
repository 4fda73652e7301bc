//! The table of rights as text: for the reference page, and for a test that compares it with a committed file.

use std::fmt::Write;

use crate::calls::{HTTP, RPCS};
use crate::permissions::Assigned;
use crate::{Audited, HubPattern, Needs, Permissions, Right, Role, Rule};

/// Returns the permissions of a role that was given for the task hub `own`.
fn permissions_in_own(role: Role) -> Permissions {
    let own: [HubPattern; 1] = ["own".parse().expect("a name")];
    let mut permissions = Permissions::default();
    permissions.add(Assigned {
        role,
        hubs: if role.is_of_cluster() { &[] } else { &own },
    });
    permissions
}

/// Returns every call as `(service, call, rule)`.
fn calls() -> impl Iterator<Item = (&'static str, String, Rule)> {
    let rpcs = RPCS.iter().flat_map(|(service, methods)| {
        let methods = methods.iter();
        methods.map(move |(method, rule)| (*service, (*method).to_owned(), *rule))
    });
    let http = HTTP.iter();
    rpcs.chain(http.map(|(method, path, rule)| ("HTTP", format!("{method} {path}"), *rule)))
}

/// Returns a line for each call with the roles that may make it: in the task hub `own`, for which the role was given, and
/// in another one.
#[must_use]
pub fn matrix() -> String {
    let mut text =
        String::from("# call | roles that may make it in a task hub of theirs | in another one\n");
    let mut last = "";
    for (service, call, Rule { needs, .. }) in calls() {
        if service != last {
            let _ = writeln!(text, "\n{service}");
            last = service;
        }
        let may = |hub: &str| {
            let roles = Role::ALL.into_iter();
            let may = roles.filter(|role| permissions_in_own(*role).permit(needs, hub));
            let names: Vec<&str> = may.map(Role::name).collect();
            match names.is_empty() {
                true => "-".to_owned(),
                false => names.join(" "),
            }
        };
        let _ = match needs {
            Needs::Nothing => writeln!(text, "{call} | everyone | everyone"),
            _ => writeln!(text, "{call} | {} | {}", may("own"), may("other")),
        };
    }
    text
}

/// Returns the tables of rights, roles and calls for `docs/reference/rights.md`.
#[must_use]
pub fn reference_page() -> String {
    let mut page = String::from(INTRODUCTION);
    page.push_str("\n## Roles\n\n| Permission | Allows you to |");
    for role in Role::ALL {
        let _ = write!(page, " {role} |");
    }
    page.push_str("\n|---|---|");
    page.push_str(&"---|".repeat(Role::ALL.len()));
    for right in Right::ALL {
        let _ = write!(page, "\n| `{}` | {} |", right.name(), right.allows());
        for role in Role::ALL {
            page.push_str(match role.rights().has(right) {
                true => " yes |",
                false => " |",
            });
        }
    }
    page.push_str(ROLES);
    page.push_str("\n## Calls\n");
    let mut last = "";
    for (service, call, Rule { needs, audit }) in calls() {
        if service != last {
            let _ = write!(
                page,
                "\n### {service}\n\n| Call | Requires | Audited |\n|---|---|---|\n"
            );
            last = service;
        }
        let audit = match audit {
            Audited::IfRejected => "if denied",
            Audited::IfItChanges => "on change",
            Audited::Always(_) => "always",
        };
        let _ = writeln!(page, "| `{call}` | {} | {audit} |", described(needs));
    }
    page
}

fn described(needs: Needs) -> String {
    let Needs::AnyOf {
        in_hub,
        on_cluster,
        by_content,
    } = needs
    else {
        return match needs {
            Needs::Nothing => "nothing",
            _ => "any role",
        }
        .to_owned();
    };
    let names = in_hub.iter().chain(on_cluster.iter());
    let names: Vec<String> = names.map(|right| format!("`{}`", right.name())).collect();
    let names = names.join(" or ");
    match by_content {
        true => format!("{names}, depending on the request"),
        false => names,
    }
}

const INTRODUCTION: &str = "\
# Roles and permissions

Longhaul uses role-based access control (RBAC). This page lists the permissions that each role grants and each API call
requires. To assign roles to applications and users, see [Security](../operate/security.md).
";

const ROLES: &str = "

The first five permissions are scoped to task hubs. For example, a role granted on `orders*` gives no access to other task hubs.
The last three apply to the whole cluster.

`reader`, `worker` and `contributor` correspond to Azure's *Durable Task Data Reader*, *Durable Task Worker* and *Durable Task
Data Contributor* roles. As on Azure, most applications need `contributor`. Use `maintainer` for teams and deployment pipelines
that manage the limits in their own task hubs.

For some calls, the required permission depends on the request:

- Starting an instance also requires `manage` if it replaces a running instance.
- Adding events requires `start` for external events and heartbeats, and `manage` for suspend, resume, cancel and terminate events.
  Sub-orchestration results, lock requests and lock releases also require `work` or `manage`.
- A worker without `read` can fetch an instance's history only for a work item, and only while that item is leased.
- Creating a task hub also requires `own` if it replaces an existing task hub.

No role can access `longhaul-jobs`, the internal task hub for batch jobs. `Hello` and `Ping` reveal nothing about task hubs that
the caller has no permissions on.

The audit log records every denied request. Calls marked *on change* below are also recorded when they replace, suspend, resume,
cancel or terminate an instance, or when a user makes them from the dashboard.
";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    /// With `LONGHAUL_REWRITE=1` in the environment, the test writes the files instead of comparing them.
    #[test]
    fn generated_files_are_up_to_date() {
        for (path, content) in [
            ("testdata/matrix.txt", matrix()),
            ("../../docs/reference/rights.md", reference_page()),
        ] {
            let file = Path::new(path);
            if std::env::var_os("LONGHAUL_REWRITE").is_some() {
                fs::write(file, content).expect("written");
            } else {
                let found = fs::read_to_string(file).unwrap_or_default();
                assert_eq!(
                    found, content,
                    "{path} differs; run `cargo xtask generate`, and check who may do what now"
                );
            }
        }
    }
}
