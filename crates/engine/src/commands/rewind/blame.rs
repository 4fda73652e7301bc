//! Reads from the final error of an orchestration which of its tasks has caused it.

use crate::history::failure::Outermost;
use crate::history::read::final_failure;

/// The task that the final error names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Blame {
    pub(super) task_id: i32,
    pub(super) path: Path,
}

/// How the failure of a task has reached the end of the orchestration, as far as the error shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Path {
    /// Unknown, in an SDK whose branches continue after another one has failed.
    Concurrent,
    /// Unknown, in an SDK with generators.
    Sequential,
    /// The orchestration ended as soon as it awaited the task.
    Direct,
    /// The orchestration caught the failure, awaited something else, and threw it again.
    Rethrown,
}

/// Returns the task that an ExecutionCompleted event names in the words of .NET and Java.
///
/// Source: they write `Task 'Charge' (#3) failed with an unhandled exception: …`. Further texts of this form in the same message are
/// about tasks of a child.
pub(crate) fn of_concurrent(end: &[u8]) -> Option<Blame> {
    let (_, task_id) = find(&String::from_utf8_lossy(end), "(#", ") failed")?;
    Some(Blame {
        task_id,
        path: Path::Concurrent,
    })
}

/// Returns the task that an ExecutionCompleted event names in the words of any SDK.
///
/// Source: Python and JavaScript write `Activity task #3 failed: …` or `Sub-orchestration task #3 failed: …`. Python's stack trace
/// shows whether the SDK last resumed the orchestrator with a failure or with a result.
pub(super) fn of_any(end: &[u8]) -> Option<Blame> {
    let Outermost { message, stack, .. } = Outermost::of(final_failure(end).unwrap_or_default());
    let concurrent = find(message, "(#", ") failed");
    let sequential = find(message, " task #", " failed");
    let Some((_, task_id)) = sequential.filter(|it| concurrent.is_none_or(|other| *it < other))
    else {
        return of_concurrent(end);
    };
    let path = if stack.contains("_generator.send(") {
        Path::Rethrown
    } else if stack.contains("_generator.throw(") {
        Path::Direct
    } else {
        Path::Sequential
    };
    Some(Blame { task_id, path })
}

/// Returns the offset and the value of the first number between `before` and `after`.
fn find(text: &str, before: &str, after: &str) -> Option<(usize, i32)> {
    text.match_indices(before).find_map(|(offset, _)| {
        let rest = &text[offset + before.len()..];
        let end = rest.find(|it: char| !matches!(it, '0'..='9' | '-' | '+'))?;
        let id = rest[..end].parse().ok()?;
        rest[end..].starts_with(after).then_some((offset, id))
    })
}

#[cfg(test)]
mod tests {
    use super::super::failures::tests::end_with;
    use super::*;

    #[test]
    fn the_outermost_task_is_blamed_in_the_words_of_any_sdk() {
        let (sent, thrown) = ("self._generator.send(x)", "self._generator.throw(x)");
        for (message, stack, expected) in [
            (
                "o: Activity task #3 failed: 503",
                thrown,
                Some((3, Path::Direct)),
            ),
            (
                "o: Activity task #3 failed: 503",
                sent,
                Some((3, Path::Rethrown)),
            ),
            (
                "Activity task #3 failed: 503",
                "",
                Some((3, Path::Sequential)),
            ),
            (
                "Sub-orchestration task #2 failed: Task 'Pay' (#5) failed with an unhandled exception: 503",
                thrown,
                Some((2, Path::Direct)),
            ),
            (
                "Task 'Job' (#5) failed with an unhandled exception: Activity task #2 failed: 503",
                "",
                Some((5, Path::Concurrent)),
            ),
            ("the task #3 is late", thrown, None),
        ] {
            let found = of_any(&end_with(message, stack)).map(|it| (it.task_id, it.path));
            assert_eq!(found, expected, "{message}");
        }
    }
}
