"""An old and a new build as lists of steps, which the workers of all SDKs interpret, and what a replay must find.

An orchestration gets its name as its input. The steps are:

    act:NAME[:INPUT]  child:NAME  timer:SECONDS  event:NAME  throw  hang
    race:NAME      waits for an event with a time limit      send:NAME     sends an event to its own instance
    fan:COUNT      runs activities at once                   retry:SECONDS retries an activity that fails once
    heavy          has an input of 900 kB; only in .NET      clock         an activity with the time and a new id
    entity:NAME    signals an entity, and calls it           lock:NAME     waits for an event while it holds a lock
    anew           continues as new, once

The activity Flaky fails the first time for each input, and Big returns 900 kB.
"""

from typing import NamedTuple

SDKS = ["python", "dotnet", "javascript", "java", "go", "rust"]
ORDER = "act:Reserve timer:0 child:Child act:Charge event:go act:Ship"


class Change(NamedTuple):
    new: str | None
    # The kind of the finding in each of SDKS, or one for all. "-" stands for none.
    found: str
    # The step at which the history differs.
    step: int | None = None
    old: str = ORDER

    def found_in(self, sdk: str) -> str:
        kinds = self.found.split()
        return kinds[SDKS.index(sdk) % len(kinds)]


OTHER_NAME = "fails fails fails goes-wrong goes-wrong stuck"
MISSING = "fails fails fails goes-wrong crashes stuck"

CHANGES = {
    "activity_renamed": Change(ORDER.replace("Reserve", "Hold"), OTHER_NAME, 1),
    "child_renamed": Change(ORDER.replace("Child", "Other"), OTHER_NAME, 3),
    "activities_swapped": Change("act:Charge timer:0 child:Child act:Reserve event:go act:Ship", OTHER_NAME, 1),
    "activity_inserted": Change(ORDER.replace("act:Charge", "act:Audit act:Charge"), OTHER_NAME, 4),
    "timer_inserted": Change(ORDER.replace("act:Charge", "timer:0 act:Charge"), MISSING, 4),
    "child_inserted": Change(ORDER.replace("child:Child", "child:Other child:Child"), MISSING, 3),
    "activity_removed": Change(ORDER.replace("act:Charge", ""), MISSING, 4),
    "timer_removed": Change(ORDER.replace("timer:0", ""), MISSING, 2),
    "child_removed": Change(ORDER.replace("child:Child", ""), MISSING, 3),
    "timer_moved": Change(ORDER.replace("timer:0 child:Child", "child:Child timer:0"), MISSING, 2),
    "wait_inserted": Change(ORDER.replace("act:Charge", "event:check act:Charge"), MISSING, 4),
    "ends_earlier": Change("act:Reserve timer:0", "goes-wrong fails fails fails fails stuck", 3),
    "made_sequential": Change("act:Ship act:Ship event:go", "fails fails fails repeats crashes stuck", old="fan:2 event:go"),
    "orchestrator_renamed": Change(None, "fails fails fails fails fails not-taken"),
    "throws": Change(ORDER.replace("act:Charge", "throw"), "fails fails fails fails crashes stuck"),
    "entity_call_removed": Change("event:go", "fails fails fails - - stuck", old="entity:add event:go"),
    "operation_renamed": Change("entity:put event:go", "- - - - - stuck", old="entity:add event:go"),
    "awaited_timer_removed": Change("event:go", "fails fails fails - crashes stuck", old="timer:7200"),
    "event_renamed": Change(ORDER.replace("event:go", "event:went"), "ignores-event"),
    "last_event_renamed": Change("act:Ship event:went", "ignores-event", old="act:Ship event:go"),
    "wait_removed": Change(ORDER.replace("event:go", ""), "goes-on"),
    "added_before_wait": Change(ORDER.replace("event:go", "act:Audit event:go"), "goes-on"),
    # Both calls return "ok".
    "inputs_swapped": Change("act:Ship:b act:Ship:a event:go", "reordered", old="act:Ship:a act:Ship:b event:go"),
    "input_changed": Change(ORDER.replace("Reserve", "Reserve:2"), "other-input"),
    # Java adds a second timer for the rest of the time, which shifts all later ids.
    "timer_longer": Change(ORDER.replace("timer:0", "timer:7200"), "other-time " * 3 + "goes-wrong other-time other-time"),
    "added_after_wait": Change(ORDER.replace("act:Ship", "act:Audit act:Ship"), "-"),
    "same": Change(ORDER, "-"),
    "same_to_last_event": Change("act:Ship event:go", "-", old="act:Ship event:go"),
}

# Here the code gets a result of another type and fails in the bare form too, so only the SDK's error names the step.
MISTYPED = {"dotnet": ("timer_removed", "timer_moved"), "rust": ("child_inserted", "timer_removed", "child_removed")}

# Each of these gets the event `first`.
UNCHANGED = {
    "fan": "fan:50 event:go",
    "retried": "retry:1 act:Ship event:go",
    "retrying": "retry:7200",
    "long_timer": "act:Ship timer:864000",
    "raced": "race:first act:Ship event:go",
    "racing": "race:go",
    "buffered": "event:go event:first",
    "anew": "anew act:Ship event:go",
    "clock": "clock clock event:go",
    "parent": "child:Waiter",
    "sent": "send:own event:own act:Ship event:go",
    "suspended": "act:Ship event:first act:Ship",
    "resumed": "act:Ship event:first clock event:go",
    "rewound": "act:Ship act:Flaky:once act:Ship event:go",
    "large": "act:Big act:Big event:go",
    "entity": "entity:add event:go",
    "locked": "lock:go",
    "unlocked": "lock:first act:Ship event:go",
}

# These also run to their end.
COMPLETING = ["fan", "raced", "racing", "buffered", "anew", "clock", "sent", "entity", "locked", "unlocked"]

# The steps that an SDK does not have. Java can send an event, but fails when it replays that.
LACKS = {"java": ("entity", "lock", "send"), "go": ("entity", "lock", "send")}

_BOTH = {"Child": "", "Other": "", "Waiter": "act:Ship event:go", "huge": "heavy " * 5 + "event:go", **UNCHANGED}
OLD = {**_BOTH, **{name: change.old for name, change in CHANGES.items()}}
NEW = {**_BOTH, **{name: change.new for name, change in CHANGES.items() if change.new is not None}}


def runs_in(sdk: str, name: str) -> bool:
    return not any(step.split(":")[0] in LACKS.get(sdk, ()) for step in OLD[name].split())
