//! `longhaul instance tree`: shows an instance with all its sub-orchestrations.

use std::collections::BTreeMap;

use longhaul_http_types::{ChildRow, Orchestration, Page, Status};
use serde_json::{Value, json};

use super::{Api, Identified};
use crate::exit_code::{Failure, Outcome};
use crate::session::Session;
use crate::text::one_line;

/// The maximum number of instances in a tree, because a longer output would not be readable.
const SHOWN_MAX: usize = 1_000;
/// The maximum number of the completed children of one instance that are drawn. `-o json` has all.
const COMPLETED_MAX: usize = 10;
const PAGE: &str = "200";

/// An instance in the tree.
struct Node {
    id: String,
    name: String,
    status: Option<Status>,
    depth: usize,
}

pub(super) async fn show(named: Identified, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&named.target)?;
    let path = api.in_hub(&["orchestrations", &named.id]);
    let root: Orchestration = api.get(&path, &[]).await?;
    let mut nodes = Vec::new();
    // A stack of instances that are not visited yet, for a depth-first traversal.
    let mut open = vec![Node {
        id: root.row.instance_id,
        name: root.row.name,
        status: Some(root.row.status),
        depth: 0,
    }];
    while let Some(node) = open.pop() {
        if nodes.len() == SHOWN_MAX {
            session.tell(format!("only the first {SHOWN_MAX} are shown"));
            break;
        }
        let mut below = children(&api, &node).await?;
        // The sort is stable, so the others stay in the order of their calls.
        below.sort_by_key(|it| it.status != Some(Status::Failed));
        open.extend(below.into_iter().rev());
        nodes.push(node);
    }
    session.print(
        named.target.target.output,
        || drawn(&nodes),
        || nested(&nodes),
    )?;
    Ok(Outcome::Done)
}

async fn children(api: &Api, parent: &Node) -> Result<Vec<Node>, Failure> {
    // A purged instance has no known children.
    if parent.status.is_none() {
        return Ok(Vec::new());
    }
    let path = api.in_hub(&["orchestrations", &parent.id, "children"]);
    let (mut below, mut cursor) = (Vec::new(), String::new());
    loop {
        let parameters = [("limit", PAGE), ("cursor", cursor.as_str())];
        let page: Page<ChildRow> = api.get(&path, &parameters).await?;
        below.extend(page.items.into_iter().map(|child| Node {
            id: child.instance_id,
            name: child.name,
            status: child.status,
            depth: parent.depth + 1,
        }));
        match page.next {
            Some(next) if below.len() < SHOWN_MAX => cursor = next,
            _ => return Ok(below),
        }
    }
}

/// Draws the tree. Of many children, it counts them by status, and leaves out the completed ones after the first few.
fn drawn(nodes: &[Node]) -> String {
    let (mut text, mut completed) = (String::new(), Vec::new());
    let mut hidden_below = None;
    for (index, node) in nodes.iter().enumerate() {
        if hidden_below.is_some_and(|depth| node.depth > depth) {
            continue;
        }
        // The numbers of the completed children so far, of this node's parent and of its ancestors.
        completed.resize(node.depth + 1, 0);
        completed[node.depth] += usize::from(node.status == Some(Status::Completed));
        hidden_below = (node.status == Some(Status::Completed)
            && completed[node.depth] > COMPLETED_MAX)
            .then_some(node.depth);
        if hidden_below.is_none() {
            let (indent, id, name) = (
                "  ".repeat(node.depth),
                one_line(&node.id),
                one_line(&node.name),
            );
            text += &format!(
                "{indent}{id}  {name}  {}{}\n",
                status(node),
                counts(node, &nodes[index + 1..])
            );
        }
    }
    text
}

fn status(node: &Node) -> &'static str {
    node.status.map_or("not there", Status::name)
}

/// Counts the children of a node by status, if they are many. `later` are the nodes after it.
fn counts(parent: &Node, later: &[Node]) -> String {
    let below = later.iter().take_while(|it| it.depth > parent.depth);
    let mut counts = BTreeMap::<_, usize>::new();
    for child in below.filter(|it| it.depth == parent.depth + 1) {
        *counts
            .entry((child.status != Some(Status::Failed), status(child)))
            .or_default() += 1;
    }
    if counts.values().sum::<usize>() <= COMPLETED_MAX {
        return String::new();
    }
    let counts = counts.iter().map(|((_, status), count)| {
        match *count > COMPLETED_MAX && *status == Status::Completed.name() {
            true => format!("{count} {status}, of which {COMPLETED_MAX} are shown"),
            false => format!("{count} {status}"),
        }
    });
    format!("  (children: {})", Vec::from_iter(counts).join("; "))
}

/// Returns the tree as JSON, in which each instance contains its children.
fn nested(nodes: &[Node]) -> Value {
    let mut path: Vec<Value> = Vec::new();
    let put_away = |path: &mut Vec<Value>| {
        let child = path.pop().expect("asked for");
        match path
            .last_mut()
            .and_then(|parent| parent["children"].as_array_mut())
        {
            Some(children) => children.push(child),
            None => path.push(child),
        }
    };
    for node in nodes {
        while path.len() > node.depth {
            put_away(&mut path);
        }
        path.push(json!({
            "instanceId": node.id,
            "name": node.name,
            "status": node.status.map(Status::name),
            "children": [],
        }));
    }
    while path.len() > 1 {
        put_away(&mut path);
    }
    path.pop().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn children_are_in_their_parents() {
        let node = |id: &str, depth| Node {
            id: id.to_owned(),
            name: "Flow".to_owned(),
            status: None,
            depth,
        };
        let nodes = [node("a", 0), node("b", 1), node("c", 2), node("d", 1)];
        let tree = nested(&nodes);
        let ids = |of: &Value| -> Vec<String> {
            let children = of["children"].as_array().expect("a list").iter();
            let ids = children.filter_map(|child| child["instanceId"].as_str());
            ids.map(str::to_owned).collect()
        };
        assert_eq!(ids(&tree), ["b", "d"]);
        assert_eq!(ids(&tree["children"][0]), ["c"]);
        let lines = "a  Flow  not there\n  b  Flow  not there\n    c  Flow  not there\n";
        assert!(drawn(&nodes).starts_with(lines));
        assert_eq!(drawn(&[node("a\n\x1b[A", 0)]).lines().count(), 1);
    }

    #[test]
    fn many_completed_children_are_counted() {
        let node = |id: &str, status, depth| Node {
            id: id.to_owned(),
            name: "N".to_owned(),
            status: Some(status),
            depth,
        };
        let mut nodes = vec![
            node("root", Status::Failed, 0),
            node("bad", Status::Failed, 1),
        ];
        nodes.extend((0..300).flat_map(|_| {
            [
                node("good", Status::Completed, 1),
                node("leaf", Status::Completed, 2),
            ]
        }));
        let text = drawn(&nodes);
        let lines = Vec::from_iter(text.lines());
        assert_eq!(
            lines[0],
            "root  N  Failed  (children: 1 Failed; 300 Completed, of which 10 are shown)"
        );
        assert_eq!(
            (lines[1], lines.len()),
            ("  bad  N  Failed", 2 + 2 * COMPLETED_MAX)
        );
    }
}
