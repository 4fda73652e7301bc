"""The cases of cancellation. Each has a name of its own, so that all can run in one task hub at the same time."""

from collections.abc import Callable

from team import REASON, SDKS, Case, one_by_one, until

# Each case, with the SDKs that have its features.
CASES: dict[str, tuple[Callable[[Case], None], list[str]]] = {}

WITH_ENTITIES = WITH_TAGS = ["python", "javascript", "dotnet"]
EXCEPT_GO = [sdk for sdk in SDKS if sdk != "go"]


def case(sdks: list[str] = SDKS) -> Callable[[Callable[[Case], None]], None]:
    return lambda function: CASES.update({function.__name__: (function, sdks)})


def cancel_during(run: Case, name: str, effect: str = "fails-calls") -> None:
    """Cancels while an activity runs, and then lets it return."""
    run.notes(f"start {name}")
    run.cancel(effect)
    run.reaches("stopping")
    run.release(name)


def failures(run: Case, kind: str = "TaskFailed") -> list[tuple[str, str]]:
    """Returns the type and the last part of the message of each failed call."""
    return [(it["failure"]["type"], it["failure"]["message"].split("; ")[-1]) for it in run.events(kind)]


def child_of(run: Case) -> Case:
    [created] = run.events("SubOrchestrationCreated")
    return Case(run.team, run.name, created["instanceId"])


@case()
def a_saga_compensates_after_its_running_step_and_does_not_retry_it(run: Case):
    run.start("retry:flight retry:hotel retry:car", held="hotel")
    cancel_during(run, "hotel")
    ended = run.ends("Terminated", "flight hotel undo-hotel undo-flight")
    assert failures(run)[0] == ("Longhaul.Canceled", "the step completed")
    assert (ended["cancellation"]["state"], ended["cancellation"]["reason"]) == ("finished", REASON)


@case()
def a_finally_block_runs_after_the_last_step(run: Case):
    run.start("act:rent act:render", "tidy", held="render")
    cancel_during(run, "render")
    run.ends("Terminated", "rent render release")


@case()
def a_fan_out_is_awaited_as_a_whole(run: Case):
    run.start("fan:seat act:meal", held="seat-2")
    run.notes("end seat-1")
    cancel_during(run, "seat-2")
    run.ends("Terminated")
    assert sorted(run.journal()[:4]) == sorted(one_by_one("seat-1 seat-2"))
    assert run.journal()[4:] == one_by_one("undo-seat")
    assert failures(run)[-1] == ("Longhaul.Canceled", "the step completed")


@case(EXCEPT_GO)
def a_race_with_a_timer_ends_without_waiting_for_the_timer(run: Case):
    run.start("race:hotel act:car", held="hotel")
    cancel_during(run, "hotel")
    run.ends("Terminated", "hotel undo-hotel")


@case()
def a_child_compensates_before_its_parent_and_is_not_retried(run: Case):
    run.start("act:flight child:transfer act:car", held="train")
    cancel_during(run, "train")
    run.ends("Terminated", "flight train undo-train undo-transfer undo-flight")
    assert failures(run, "SubOrchestrationFailed")[0][0] == "Longhaul.Canceled"


# Go retries every failure, and the server only corrects that for an instance that is canceled itself.
@case(EXCEPT_GO)
def a_child_that_is_canceled_alone_is_not_retried(run: Case):
    run.start("child:transfer", held="train")
    run.notes("start train")
    cancel_during(child_of(run), "train")
    assert "cancellation" not in run.ends("Failed", "train undo-train undo-transfer")
    child_of(run).ends("Terminated")


@case(WITH_ENTITIES)
def a_critical_section_releases_its_lock(run: Case):
    run.start("lock:transfer", held="transfer")
    cancel_during(run, "transfer")
    run.ends("Terminated", "transfer undo-transfer")
    Case(run.team, run.name, f"{run.id}-next").start("lock:audit").ends("Completed")


@case(WITH_ENTITIES)
def a_wait_for_a_lock_fails_the_next_call(run: Case):
    holder = Case(run.team, run.name, f"{run.id}-holder").start("lock:audit", held="audit")
    holder.notes("start audit")
    run.start("lock:transfer").records("EntityLockRequested")
    cancel_during(run, "audit", "later")
    holder.ends("Completed")
    run.ends("Terminated", "audit undo-transfer")
    assert failures(run) == [("Longhaul.Canceled", "the step never started")]


@case(WITH_ENTITIES)
def an_entity_call_is_awaited(run: Case):
    run.start("entity:debit act:credit", held="debit")
    cancel_during(run, "debit")
    run.ends("Terminated", "debit undo-debit")


@case(WITH_TAGS)
def an_uncancelable_activity_keeps_its_result(run: Case):
    run.start("keep:pay act:ship", held="pay")
    cancel_during(run, "pay", "later")
    run.ends("Terminated", "pay undo-ship undo-pay")
    assert failures(run) == [("Longhaul.Canceled", "the step never started")]


@case()
def a_heartbeat_stops_a_canceled_activity_but_not_the_cleanup(run: Case):
    run.start("act:import", held="import")
    [heartbeat] = until(lambda: run.get().get("heartbeats"), "a heartbeat has arrived")
    assert heartbeat["progress"] == "row 7"
    run.cancel("fails-calls")
    run.ends("Terminated", "import undo-import")
    assert failures(run) == [("Longhaul.Canceled", "the step failed")]
    assert [it["name"] for it in run.events("EventRaised")] == ["longhaul.cancel"]


@case()
def a_heartbeat_stops_the_activity_of_a_terminated_instance(run: Case):
    run.start("act:import", held="import")
    until(lambda: run.get().get("heartbeats"), "a heartbeat has arrived")
    run.post("terminate")
    run.notes("end import")
    run.ends("Terminated", "import")


def cancel_a_backoff(run: Case, orchestration: str) -> None:
    run.start("act:flight retry:hotel", orchestration, failing="hotel").records("TimerCreated")
    run.cancel("fails-calls")
    run.ends("Terminated", "flight hotel undo-hotel undo-flight")


@case()
def a_backoff_ends_early_without_another_attempt(run: Case):
    cancel_a_backoff(run, "saga")


@case()
def a_listener_leaves_no_retry_policy_running(run: Case):
    cancel_a_backoff(run, "listener")


@case()
def a_listener_interrupts_a_timer(run: Case):
    run.start("act:flight timer:delay act:charge", "listener").records("TimerCreated")
    run.cancel("needs-listener")
    run.ends("Terminated", "flight undo-delay undo-flight")


@case(EXCEPT_GO)
def a_listener_interrupts_a_wait_for_an_event(run: Case):
    run.start("act:flight event:approval act:charge", "listener").records("TaskCompleted")
    run.cancel("needs-listener")
    run.ends("Terminated", "flight undo-approval undo-flight")


@case(EXCEPT_GO)
def an_open_listener_does_not_keep_an_instance_running(run: Case):
    run.start("act:flight event:approval act:charge", "listener").records("TaskCompleted")
    run.post("raise-event", name="approval", input=1)
    run.ends("Completed", "flight charge")


@case()
def an_ignored_cancellation_holds_the_instance_until_it_is_withdrawn(run: Case):
    run.start("act:flight event:approval act:charge").records("TaskCompleted")
    run.cancel("needs-listener")
    run.reaches("ignored")
    until(lambda: "cancel-ignored" in str(run.get().get("attention")), "it needs attention")
    run.post("raise-event", name="approval", input=1)
    run.team.probe()
    assert (run.get()["status"], run.journal()) == ("Running", one_by_one("flight"))
    run.post("resume")
    assert "cancellation" not in run.ends("Completed", "flight charge")


def cancel_a_compensation(run: Case, orchestration: str) -> None:
    run.start("act:flight act:hotel", orchestration, failing="hotel", held="undo-hotel").notes("start undo-hotel")
    run.cancel("deferred")
    run.reaches("deferred")


@case()
def a_compensation_is_not_interrupted(run: Case):
    cancel_a_compensation(run, "saga")
    run.release()
    run.ends("Failed", "flight hotel undo-hotel undo-flight")


@case(EXCEPT_GO)
def a_listener_does_not_interrupt_a_compensation(run: Case):
    cancel_a_compensation(run, "listener")
    run.release()
    run.ends("Failed", "flight hotel undo-hotel undo-flight")


@case()
def force_interrupts_a_compensation(run: Case):
    cancel_a_compensation(run, "saga")
    run.cancel("fails-calls", force=True)
    run.reaches("stopping")
    run.release()
    run.ends("Terminated", "flight hotel undo-hotel")


@case()
def a_failed_cleanup_fails_the_instance(run: Case):
    run.start("act:hotel", held="hotel", failing="undo-hotel")
    cancel_during(run, "hotel")
    assert run.ends("Failed", "hotel undo-hotel")["cancellation"]["state"] == "finished"


def go_on_after(run: Case, first_step: str, orchestration: str) -> None:
    run.start(f"{first_step}:hotel act:car", orchestration, held="hotel car")
    cancel_during(run, "hotel")
    run.notes("start car")
    run.reaches("cleaning-up")
    run.release()
    assert run.ends("Completed", "hotel car")["cancellation"]["state"] == "finished"


@case()
def code_that_catches_everything_goes_on_and_is_reported(run: Case):
    go_on_after(run, "act", "careless")


@case(["python"])
def code_that_does_not_check_a_race_goes_on_and_is_reported(run: Case):
    go_on_after(run, "blind", "saga")
