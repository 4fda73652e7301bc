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
    page.push_str("\n## Roles\n\n| right | allows to |");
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
                "\n### {service}\n\n| call | needs | audited |\n|---|---|---|\n"
            );
            last = service;
        }
        let audit = match audit {
            Audited::IfRefused => "if refused",
            Audited::IfItChanges => "if it changes",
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
        true => format!("{names}, depending on the content"),
        false => names,
    }
}

const INTRODUCTION: &str = "\
# Rights

The rights that each call needs, and the roles that have them. [security.md](../operate/security.md) explains how callers get a role.
";

const ROLES: &str = "

The first five rights apply to task hubs, and are given for some of them: a role for `orders*` has no rights in other task
hubs. The other three apply to the cluster. `reader`, `worker` and `contributor` correspond to the roles *Durable Task Data
Reader*, *Durable Task Worker* and *Durable Task Data Contributor* of Azure. Most programs need `contributor`, as on Azure.
`maintainer` is for a team that sets the limits in its own task hubs, and for its deployments.

For some calls, the content decides:

- Starting an instance needs `manage`, too, if it replaces a running one.
- Adding events needs `start` for events that are raised, and `manage` for those that suspend, resume or terminate. The end of a
  sub-orchestration, a lock and its release need `work` or `manage`, too.
- A worker without `read` gets the history of an instance only for a work item, and only while that is leased.
- Creating a task hub needs `own`, too, if it replaces an existing one.

No role has rights in `longhaul-jobs`, the internal task hub of batch jobs. A role learns nothing from `Hello` or `Ping` about a task
hub in which it has no rights.

Every refusal is written to the audit log. A call that is audited *if it changes* also has a line if it replaces, suspends, resumes or
terminates an instance, or if a person makes it in the dashboard.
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
