//! The steps of an orchestration.

use std::rc::Rc;

use proptest::collection::vec;
use proptest::prelude::*;

/// One step of an orchestration. It succeeds or fails.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// A task.
    Task(Task),
    /// This number of tasks at once, each with another input.
    Copies(Task, usize),
    /// The first step and, if it fails, the second one.
    Otherwise(Box<Step>, Box<Step>),
    /// One step after the other.
    Sequence(Vec<Step>),
    /// All steps at once.
    All(Vec<Step>),
    /// Signals an entity before it passes a failure on.
    Reporting(Box<Step>),
    /// This number of tasks one after the other, each with another input.
    Loop(Task, usize),
    /// Signals an entity.
    Signal,
    /// The first step and, if it fails, the second one before the failure is passed on.
    Rethrow(Box<Step>, Box<Step>),
    /// The first step and then, in any case, the second one.
    Finally(Box<Step>, Box<Step>),
    /// Begins the first step, runs the second one, begins the third one, and only then awaits the first and the third.
    Late(Box<[Step; 3]>),
}

#[derive(Clone, Debug)]
pub(crate) struct Task {
    pub(crate) kind: Kind,
    /// Number of attempts, with a pause between them.
    pub(crate) attempts: usize,
    /// Number of attempts that fail until the task is repaired.
    pub(crate) failing: usize,
}

#[derive(Clone, Debug)]
pub(crate) enum Kind {
    Activity,
    EntityCall,
    Child(Rc<Step>),
}

/// How a step that consists of several concurrent ones reacts to a failure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Manner {
    #[default]
    /// It fails immediately, as in Python and JavaScript.
    FirstFailure,
    /// It fails when all steps have ended, as in .NET.
    WaitForAll,
}

impl Step {
    /// Calls `see` for every task, including those of children, with the task's name and number of copies. A task's
    /// name is its position in the program; `path` is the position of this step.
    pub(crate) fn visit(&self, path: &str, see: &mut dyn FnMut(&str, &Task, usize)) {
        let (task, copies) = match self {
            Self::Task(task) => (task, 1),
            Self::Copies(task, copies) | Self::Loop(task, copies) => (task, *copies),
            Self::Signal => return,
            Self::Late(steps) => {
                let steps = steps.iter().enumerate();
                return steps.for_each(|(at, step)| step.visit(&below(path, at), see));
            }
            Self::Otherwise(step, other)
            | Self::Rethrow(step, other)
            | Self::Finally(step, other) => {
                step.visit(&below(path, 0), see);
                return other.visit(&below(path, 1), see);
            }
            Self::Sequence(steps) | Self::All(steps) => {
                let steps = steps.iter().enumerate();
                return steps.for_each(|(at, step)| step.visit(&below(path, at), see));
            }
            Self::Reporting(step) => return step.visit(&below(path, 0), see),
        };
        see(path, task, copies);
        if let Kind::Child(program) = &task.kind {
            program.visit(&below(path, 0), see);
        }
    }
}

/// Returns the path of a part of a step.
pub(crate) fn below(path: &str, at: usize) -> String {
    format!("{path}.{at}")
}

fn task(kind: Kind) -> impl Strategy<Value = Task> {
    (1..4usize, 0..4usize).prop_map(move |(attempts, failing)| Task {
        kind: kind.clone(),
        attempts,
        failing,
    })
}

fn activity() -> impl Strategy<Value = Task> {
    task(Kind::Activity)
}

fn child(program: impl Strategy<Value = Step>) -> impl Strategy<Value = Step> {
    let task = program.prop_flat_map(|program| task(Kind::Child(Rc::new(program))));
    task.prop_map(Step::Task)
}

/// Programs as in SDKs with generators: only tasks are concurrent.
pub(crate) fn of_one_thing_at_a_time() -> impl Strategy<Value = Step> {
    let leaf = prop_oneof![
        3 => activity().prop_map(Step::Task),
        1 => task(Kind::EntityCall).prop_map(Step::Task),
        1 => (activity(), 2..4usize).prop_map(|(task, copies)| Step::Copies(task, copies)),
        2 => vec(activity().prop_map(Step::Task), 2..4).prop_map(Step::All),
    ];
    let steps = leaf.prop_recursive(3, 12, 4, |inner| {
        prop_oneof![
            3 => vec(inner.clone(), 1..4).prop_map(Step::Sequence),
            2 => (inner.clone(), inner.clone())
                .prop_map(|(step, other)| Step::Otherwise(step.into(), other.into())),
            1 => child(inner),
        ]
    });
    reporting(steps)
}

/// Programs as in .NET: every step can be concurrent with others.
pub(crate) fn of_branches() -> impl Strategy<Value = Step> {
    let leaf = prop_oneof![
        3 => activity().prop_map(Step::Task),
        1 => (activity(), 2..4usize).prop_map(|(task, copies)| Step::Copies(task, copies)),
    ];
    let steps = leaf.prop_recursive(3, 12, 4, |inner| {
        prop_oneof![
            2 => vec(inner.clone(), 1..4).prop_map(Step::Sequence),
            3 => vec(inner.clone(), 2..4).prop_map(Step::All),
            1 => (inner.clone(), inner.clone())
                .prop_map(|(step, other)| Step::Otherwise(step.into(), other.into())),
            1 => child(inner),
        ]
    });
    reporting(steps)
}

/// Programs that consist mostly of children, and neither handle nor retry failures. With [`Manner::FirstFailure`], only tasks are
/// concurrent.
pub(crate) fn of_trees(manner: Manner) -> impl Strategy<Value = Step> {
    let once = |kind, failing| {
        Step::Task(Task {
            kind,
            attempts: 1,
            failing,
        })
    };
    let activity = prop_oneof![2 => Just(0), 1 => 1..3usize]
        .prop_map(move |failing| once(Kind::Activity, failing));
    let body = move |task: BoxedStrategy<Step>| {
        let branch = match manner {
            Manner::FirstFailure => task.clone(),
            Manner::WaitForAll => vec(task.clone(), 1..3).prop_map(Step::Sequence).boxed(),
        };
        let part = prop_oneof![task, vec(branch, 2..4).prop_map(Step::All)];
        vec(part, 1..3).prop_map(Step::Sequence)
    };
    let mut program = body(activity.clone().boxed()).boxed();
    for _ in 0..2 {
        let child = program.prop_map(move |program| once(Kind::Child(Rc::new(program)), 0));
        program = body(prop_oneof![activity.clone(), child].boxed()).boxed();
    }
    program
}

/// Programs that catch failures and throw them again, clean up, and await tasks late. With [`Manner::FirstFailure`], only tasks are
/// concurrent.
pub(crate) fn of_handlers(manner: Manner) -> impl Strategy<Value = Step> {
    let sometimes_failing = |kind: Kind| {
        let counts = (
            prop_oneof![3 => Just(1), 1 => 2..4_usize],
            prop_oneof![3 => Just(0), 2 => 1..4_usize],
        );
        counts.prop_map(move |(attempts, failing)| Task {
            kind: kind.clone(),
            attempts,
            failing,
        })
    };
    let activity = move || sometimes_failing(Kind::Activity);
    let single = move || {
        prop_oneof![3 => activity(), 1 => sometimes_failing(Kind::EntityCall)].prop_map(Step::Task)
    };
    let leaf = prop_oneof![
        5 => single(),
        2 => Just(Step::Signal),
        1 => (activity(), 2..5_usize).prop_map(|(task, copies)| Step::Copies(task, copies)),
        1 => (activity(), 2..5_usize).prop_map(|(task, copies)| Step::Loop(task, copies)),
    ];
    leaf.prop_recursive(4, 16, 3, move |inner| {
        let pair = || (inner.clone().prop_map(Box::new), inner.clone().prop_map(Box::new));
        let begun = prop_oneof![3 => single(), 1 => child(inner.clone())].boxed();
        let branch = match manner {
            Manner::FirstFailure => begun.clone(),
            Manner::WaitForAll => inner.clone(),
        };
        prop_oneof![
            4 => vec(inner.clone(), 2..4).prop_map(Step::Sequence),
            2 => vec(branch, 2..4).prop_map(Step::All),
            1 => pair().prop_map(|(step, other)| Step::Otherwise(step, other)),
            2 => pair().prop_map(|(step, other)| Step::Rethrow(step, other)),
            2 => pair().prop_map(|(step, other)| Step::Finally(step, other)),
            3 => (begun.clone(), inner.clone(), begun).prop_map(|it| Step::Late(Box::new(it.into()))),
            2 => child(inner),
        ]
    })
}

fn reporting(steps: impl Strategy<Value = Step>) -> impl Strategy<Value = Step> {
    (steps, any::<bool>()).prop_map(|(step, reports)| match reports {
        true => Step::Reporting(step.into()),
        false => step,
    })
}
