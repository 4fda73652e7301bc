//! Tests how orchestrations react to the messages that a server sends for a cancellation.

use super::*;

/// An instance whose turns the test writes. Each turn replays the earlier ones.
struct Turns(Vec<HistoryEvent>);

impl Turns {
    fn start(name: &'static str) -> Self {
        let call = Invocation::new(name.into(), None, None);
        let at = SystemTime::UNIX_EPOCH;
        let mut turns = Self(Vec::new());
        turns.next([HistoryEvent::Started { call, at }]);
        turns
    }

    fn decide(&mut self, messages: impl IntoIterator<Item = HistoryEvent>) -> Decision {
        let program = program()
            .orchestration(approves)
            .orchestration(waits_twice)
            .orchestration(limits)
            .orchestration(tries)
            .orchestration(compensates)
            .orchestration(insists)
            .orchestration(listens)
            .orchestration(watches)
            .orchestration(restarts);
        let mut execution = Execution::new(Arc::new(program.functions), "it".to_owned());
        execution.replay(self.0.clone()).expect("it replays");
        let new = Vec::from_iter(messages);
        let decision = execution.turn(new.clone()).expect("no fault");
        let actions = decision.actions.iter().cloned();
        self.0.extend(new);
        self.0
            .extend(actions.map(|(id, action)| HistoryEvent::Decided { id, action }));
        decision
    }

    /// Runs a turn, and describes its actions and its end.
    fn next(&mut self, messages: impl IntoIterator<Item = HistoryEvent>) -> String {
        let Decision {
            actions, ending, ..
        } = self.decide(messages);
        let actions = actions.iter().map(|(id, action)| format!("#{id} {action}"));
        let ending = ending.map(|(_, ending)| match ending {
            Ending::Returned(Ok(output)) => format!("returns {}", output.unwrap_or_default()),
            Ending::Returned(Err(failure)) if failure.is_canceled() => "canceled".to_owned(),
            Ending::Returned(Err(_)) => "fails".to_owned(),
            Ending::ContinuedAsNew { carried, .. } => format!("continues with {}", carried.len()),
            Ending::Terminated(_) => "terminated".to_owned(),
        });
        Vec::from_iter(actions.chain(ending)).join(", ")
    }
}

fn cancel() -> HistoryEvent {
    HistoryEvent::Raised(ExternalEvent::cancel("withdrawn"))
}

fn go() -> HistoryEvent {
    let (name, data) = ("go".to_owned(), Some("5".to_owned()));
    HistoryEvent::Raised(ExternalEvent { name, data })
}

fn fired(id: i32) -> HistoryEvent {
    HistoryEvent::TimerFired { id }
}

fn completed(id: i32) -> HistoryEvent {
    let outcome = Ok(Some("2".to_owned()));
    HistoryEvent::Ended { id, outcome }
}

fn failed(id: i32) -> HistoryEvent {
    let outcome = Err(Failure::new("Declined", "no"));
    HistoryEvent::Ended { id, outcome }
}

/// It lacks `non_retriable`, so that only its kind can stop a retry policy.
fn canceled(id: i32) -> HistoryEvent {
    let outcome = Err(Failure::new("Longhaul.Canceled", "it never started"));
    HistoryEvent::Ended { id, outcome }
}

async fn approves(ctx: Ctx, (): ()) -> Result<String> {
    let error = match ctx.event(GO).within(HOUR).await {
        Ok(_) => return Ok("not canceled".to_owned()),
        Err(error) => error,
    };
    ctx.timer(HOUR).await?;
    let number = ctx.event(GO).await?;
    let reason = ctx.cancel_reason().unwrap_or_default();
    Ok(format!("{} {reason} {number}", error.is_canceled()))
}

#[test]
fn an_open_wait_fails_and_later_ones_run_normally() {
    let mut turns = Turns::start("approves");
    assert_eq!(turns.next([cancel(), go()]), "#2 a timer");
    assert_eq!(turns.next([cancel(), fired(1)]), "");
    assert_eq!(turns.next([fired(2)]), r#"returns "true withdrawn 5""#);
}

#[test]
fn a_reason_may_be_any_value() {
    for (data, reason) in [(None, ""), (Some("[1]"), "[1]"), (Some("null"), "")] {
        let (name, data) = ("Longhaul.Cancel".to_owned(), data.map(str::to_owned));
        let mut turns = Turns::start("approves");
        turns.next([HistoryEvent::Raised(ExternalEvent { name, data })]);
        let output = format!(r#"returns "true {reason} 5""#);
        assert_eq!(turns.next([fired(2), go()]), output);
    }
}

async fn waits_twice(ctx: Ctx, (): ()) -> Result<()> {
    let unawaited = ctx.timer(HOUR);
    if ctx.timer(HOUR).await.is_err() {
        ctx.call(double, 1).await?;
    }
    unawaited.await
}

#[test]
fn an_interrupted_timer_stays_canceled_when_it_fires() {
    let mut turns = Turns::start("waits_twice");
    assert_eq!(turns.next([cancel()]), "#3 activity `double`");
    assert_eq!(turns.next([fired(1), completed(3)]), "canceled");
}

#[test]
fn a_sleep_does_not_end_early() {
    let mut turns = Turns::start("race");
    assert_eq!(turns.next([go()]), "#2 a timer");
    assert_eq!(turns.next([cancel()]), "");
}

async fn limits(ctx: Ctx, (): ()) -> Result<()> {
    let (call, approval) = (ctx.call(double, 1), ctx.event(GO));
    let approved = approval.await;
    ctx.call(broken, ()).await?;
    approved.and(call.await).map(drop)
}

#[test]
fn cleanup_does_not_begin_before_the_open_calls_have_ended() {
    for end in [canceled(1), completed(1)] {
        let mut turns = Turns::start("limits");
        assert_eq!(turns.next([cancel()]), "");
        assert_eq!(turns.next([end]), "#2 activity `broken`");
        assert_eq!(turns.next([completed(2)]), "canceled");
    }
}

async fn tries(ctx: Ctx, (): ()) -> Result<u32> {
    ctx.call(double, 1).retry(Retry::times(9)).await
}

#[test]
fn no_retry_follows_a_cancellation() {
    let mut turns = Turns::start("tries");
    assert_eq!(turns.next([cancel(), canceled(1)]), "canceled");

    let mut turns = Turns::start("tries");
    assert_eq!(turns.next([failed(1)]), "#2 a timer");
    assert_eq!(turns.next([fired(2)]), "#3 activity `double`");
    assert_eq!(turns.next([cancel(), canceled(3)]), "canceled");

    let mut turns = Turns::start("tries");
    turns.next([failed(1)]);
    assert_eq!(turns.next([cancel(), fired(2)]), "canceled");
}

async fn compensates(ctx: Ctx, (): ()) -> Result<bool> {
    let _declined = ctx.call(broken, ()).await;
    ctx.timer(HOUR).await?;
    let undo = ctx.call(double, 1).retry(Retry::times(9));
    let (undone, confirmed) = join(undo, ctx.event(GO)).await;
    undone.and(confirmed).map(|_| ctx.is_canceled())
}

#[test]
fn the_event_alone_interrupts_no_wait_of_a_compensation() {
    let messages = [failed(1), fired(2), failed(3), fired(4), completed(5), go()];
    for position in 1..messages.len() {
        let mut messages = messages.to_vec();
        messages.insert(position, cancel());
        let mut turns = Turns::start("compensates");
        let ends = Vec::from_iter(messages.into_iter().map(|it| turns.next([it])));
        assert_eq!(ends.last().expect("some"), "returns true", "{position}");
    }
}

#[test]
fn a_forced_cancellation_interrupts_a_compensation() {
    let mut turns = Turns::start("compensates");
    turns.next([failed(1)]);
    turns.next([fired(2)]);
    assert_eq!(turns.next([cancel(), canceled(3)]), "canceled");
}

#[test]
fn a_second_event_forces_a_deferred_cancellation() {
    let mut turns = Turns::start("compensates");
    turns.next([failed(1)]);
    assert_eq!(turns.next([cancel()]), "");
    assert_eq!(turns.next([cancel()]), "canceled");
}

#[test]
fn two_events_in_one_turn_force_a_cancellation() {
    let mut turns = Turns::start("compensates");
    turns.next([failed(1)]);
    assert_eq!(turns.next([cancel(), cancel()]), "canceled");
}

async fn insists(ctx: Ctx, (): ()) -> Result<u32> {
    while ctx.call(broken, ()).await.is_err() {}
    ctx.event(GO).await
}

#[test]
fn a_failure_that_the_code_has_retried_defers_nothing() {
    let mut turns = Turns::start("insists");
    turns.next([failed(1)]);
    turns.next([completed(2)]);
    assert_eq!(turns.next([cancel()]), "canceled");
}

async fn listens(ctx: Ctx, (): ()) -> Result<(String, u32)> {
    let listener = ctx.event(Event::<String>::named("longhaul.cancel"));
    let (reason, number) = join(listener, ctx.event(GO)).await;
    Ok((reason?, number?))
}

#[test]
fn code_that_waits_for_the_event_gets_it_as_an_ordinary_one() {
    let mut turns = Turns::start("listens");
    assert_eq!(turns.next([cancel(), go()]), r#"returns ["withdrawn",5]"#);
}

async fn watches(ctx: Ctx, (): ()) -> Result<bool> {
    let first = select(ctx.sleep(HOUR), ctx.until(|| ctx.is_canceled())).await;
    Ok(first == Either::Right(()))
}

#[test]
fn a_condition_sees_the_cancellation() {
    assert_eq!(Turns::start("watches").next([cancel()]), "returns true");
}

async fn restarts(ctx: Ctx, (): ()) -> Result<()> {
    let _ignored = ctx.timer(HOUR).await;
    ctx.continue_as_new(restarts, ())
}

#[test]
fn the_event_is_not_carried_into_the_next_execution() {
    let mut turns = Turns::start("restarts");
    assert_eq!(turns.next([cancel(), go()]), "continues with 1");
}
