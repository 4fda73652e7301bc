//! Tests that the OpenAPI description is complete.

use std::collections::BTreeSet;

use serde_json::Value;

fn description() -> Value {
    serde_json::from_str(&crate::openapi()).expect("JSON")
}

/// Returns every operation with its method and path.
fn operations(description: &Value) -> Vec<(String, &Value)> {
    let paths = description["paths"].as_object().expect("paths");
    let of_path = paths.iter().flat_map(|(path, item)| {
        let item = item.as_object().expect("operations");
        item.iter()
            .map(move |(method, operation)| (format!("{method} {path}"), operation))
    });
    of_path.collect()
}

fn references<'a>(value: &'a Value, found: &mut BTreeSet<&'a str>) {
    match value {
        Value::Object(fields) => {
            found.extend(fields.get("$ref").and_then(Value::as_str));
            fields.values().for_each(|field| references(field, found));
        }
        Value::Array(items) => items.iter().for_each(|item| references(item, found)),
        _ => {}
    }
}

#[test]
fn all_references_can_be_resolved() {
    let description = description();
    let mut found = BTreeSet::new();
    references(&description, &mut found);
    assert!(found.len() > 40, "{found:?}");
    for reference in found {
        let pointer = reference.strip_prefix('#').expect("within the document");
        assert!(description.pointer(pointer).is_some(), "{reference}");
    }
}

#[test]
fn operations_have_unique_ids_and_a_summary() {
    let description = description();
    let operations = operations(&description);
    let tags: Vec<&str> = description["tags"]
        .as_array()
        .expect("tags")
        .iter()
        .filter_map(|tag| tag["name"].as_str())
        .collect();
    let mut names = BTreeSet::new();
    for (operation, described) in &operations {
        let name = described["operationId"].as_str().expect("a name");
        assert!(names.insert(name), "{operation}: {name} is not unique");
        let tag = described["tags"][0].as_str().unwrap_or_default();
        assert!(tags.contains(&tag), "{operation}: tag {tag:?}");
        let summary = described["summary"].as_str().unwrap_or_default();
        assert!(!summary.is_empty(), "{operation}");
        let parameters = described["parameters"].as_array();
        let declared = parameters
            .into_iter()
            .flatten()
            .filter(|it| it["in"] == "path");
        assert_eq!(
            declared.count(),
            operation.matches('{').count(),
            "{operation}: parts of the path are parameters"
        );
    }
    assert!(names.len() > 45, "{names:?}");
}
