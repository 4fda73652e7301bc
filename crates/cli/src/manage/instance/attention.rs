//! `longhaul instance attention`: the instances that will probably not finish by themselves.

use longhaul_http_types::{Attention, Phrase};

use super::super::selection::list_command;
use super::{Api, shown};
use crate::clock::Clock;
use crate::document::Document;
use crate::exit_code::{Failure, Outcome};
use crate::output::Output;
use crate::session::Session;
use crate::target::WatchedHub;

pub(super) async fn show(args: WatchedHub, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    if matches!(args.target.target.output, Output::Name) {
        return Err(Failure::mistyped(
            "this command shows a summary; run `longhaul instance list --attention -o name` to print instance IDs",
        ));
    }
    let api = Api::open_hub(&args.target)?;
    let path = api.in_hub(&["attention"]);
    let look = async |clock| {
        let found: Attention = api.get(&path, &[]).await?;
        Ok(shown(&found, groups(&found, api.hub(), &clock)))
    };
    session
        .show(args.target.target.output, args.watch, look)
        .await?;
    Ok(Outcome::Done)
}

fn groups(found: &Attention, hub: &str, clock: &Clock) -> Document {
    let at_least = if found.complete { "" } else { "At least " };
    let mut document = Document::from(match found.total {
        0 if found.complete => format!("No instance in task hub {hub} needs attention.\n"),
        0 => format!("None of the examined instances in task hub {hub} needs attention.\n"),
        1 => format!("{at_least}1 instance needs attention.\n"),
        total => {
            format!("{at_least}{total} instances need attention, sub-orchestrations included.\n")
        }
    });
    if !found.complete {
        document
            .push("The counts are incomplete. If this persists, run `longhaul cluster health`.\n");
    }
    for group in &found.groups {
        let reason = group.text_parts.or_plain(&group.text);
        let remedy = group.remedy_parts.or_plain(&group.remedy);
        let first = Phrase::name(&group.instance_id).for_terminal();
        document.push("\n");
        document.push(Document::sentences([
            ("reason", reason.for_terminal()),
            ("count", format!("{}, first {first}", group.count)),
            ("since", clock.time_and_age(group.since)),
            ("suggested fix", remedy.for_terminal()),
            ("list", list_command(&group.q, hub)),
        ]));
    }
    let listed: u64 = found.groups.iter().map(|group| group.count).sum();
    if listed < found.total {
        let all = list_command("attention:any", hub);
        document.push(format!("\nand {} more: {all}\n", found.total - listed));
    }
    document
}
