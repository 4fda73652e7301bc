/** Builds histories step by step. Each method appends the events that a server would write, and advances the time. */
import type { Failure, HistoryEvent, Payload, PendingItem, Status } from "../../src/api/types";

type Body<E = HistoryEvent> = E extends HistoryEvent ? Omit<E, "index" | "eventId" | "timestamp"> : never;

export function payload(value: unknown): Payload {
  return payloadText(JSON.stringify(value));
}

export function payloadText(text: string): Payload {
  return { text, bytes: Buffer.byteLength(text) };
}

export class HistoryBuilder {
  readonly events: HistoryEvent[] = [];
  readonly pending: PendingItem[] = [];
  private nextId = 0;

  constructor(private at: number) {}

  get now(): number {
    return this.at;
  }

  start(
    name: string,
    input: unknown,
    more: { tags?: Record<string, string>; parentInstance?: string; version?: string } = {},
  ): this {
    this.turn();
    return this.push(-1, { type: "ExecutionStarted", name, input: payload(input), ...more });
  }

  wait(ms: number): this {
    this.at += ms;
    return this;
  }

  turn(): this {
    return this.push(-1, { type: "OrchestratorStarted" });
  }

  schedule(name: string, input: unknown): number {
    const id = this.nextId++;
    this.push(id, { type: "TaskScheduled", name, input: payload(input) });
    return id;
  }

  /** Adds an activity that is queued for `queued` and runs for `ran` milliseconds. */
  activity(name: string, input: unknown, queued: number, ran: number, result: unknown): this {
    const id = this.schedule(name, input);
    this.at += queued;
    const startedAt = this.iso();
    this.at += ran;
    this.turn();
    return this.push(-1, { type: "TaskCompleted", scheduledId: id, result: payload(result), startedAt });
  }

  failing(name: string, input: unknown, ran: number, failure: Failure): this {
    const id = this.schedule(name, input);
    this.at += 12;
    const startedAt = this.iso();
    this.at += ran;
    this.turn();
    return this.push(-1, { type: "TaskFailed", scheduledId: id, failure, startedAt });
  }

  /** Adds parallel activities, each given as `[input, ms until its result]`. */
  fanOut(name: string, parts: [unknown, number][]): this {
    const begun = this.at;
    const open = parts.map(([input, ms]) => ({ id: this.schedule(name, input), ms }));
    for (const { id, ms } of open.sort((a, b) => a.ms - b.ms)) {
      this.at = begun + ms;
      this.turn();
      this.push(-1, {
        type: "TaskCompleted",
        scheduledId: id,
        result: payload({ ok: true }),
        startedAt: new Date(begun + ms / 4).toISOString(),
      });
    }
    return this;
  }

  timer(ms: number): this {
    const id = this.nextId++;
    const fireAt = new Date(this.at + ms).toISOString();
    this.push(id, { type: "TimerCreated", fireAt });
    this.at += ms;
    this.turn();
    return this.push(-1, { type: "TimerFired", timerId: id, fireAt });
  }

  armTimer(ms: number): this {
    const id = this.nextId++;
    const fireAt = new Date(this.at + ms).toISOString();
    this.pending.push({ kind: "timer", taskId: id, state: "armed", since: this.iso(), until: fireAt });
    return this.push(id, { type: "TimerCreated", fireAt });
  }

  child(name: string, instanceId: string, ms: number, outcome: { result: unknown } | { failure: Failure }): this {
    const id = this.nextId++;
    this.push(id, { type: "SubOrchestrationCreated", name, instanceId, input: payload({ instanceId }) });
    this.at += ms;
    this.turn();
    return this.push(
      -1,
      "result" in outcome
        ? { type: "SubOrchestrationCompleted", scheduledId: id, result: payload(outcome.result) }
        : { type: "SubOrchestrationFailed", scheduledId: id, failure: outcome.failure },
    );
  }

  openChild(name: string, instanceId: string): this {
    const id = this.nextId++;
    this.pending.push({ kind: "child", taskId: id, name, instanceId, state: "running", since: this.iso() });
    return this.push(id, { type: "SubOrchestrationCreated", name, instanceId, input: payload({ instanceId }) });
  }

  openActivity(name: string, input: unknown, item: Partial<PendingItem>): this {
    const id = this.schedule(name, input);
    this.pending.push({ kind: "activity", taskId: id, name, state: "queued", since: this.iso(), ...item });
    return this;
  }

  raised(name: string, input: unknown): this {
    this.turn();
    return this.push(-1, { type: "EventRaised", name, input: payload(input) });
  }

  call(entityId: string, operation: string, input: unknown, ms: number, result: unknown): this {
    const requestId = `${this.nextId}-${entityId}`;
    this.push(this.nextId++, { type: "EntityCalled", requestId, entityId, operation, input: payload(input) });
    this.at += ms;
    this.turn();
    return this.push(-1, { type: "EntityCompleted", requestId, result: payload(result) });
  }

  event(body: Body, eventId = -1): this {
    return this.push(eventId, body);
  }

  end(status: Status, outcome: { result?: unknown; failure?: Failure } = {}): this {
    const result = outcome.result === undefined ? {} : { result: payload(outcome.result) };
    const failure = outcome.failure ? { failure: outcome.failure } : {};
    return this.push(this.nextId++, { type: "ExecutionCompleted", status, ...result, ...failure });
  }

  private iso(): string {
    return new Date(this.at).toISOString();
  }

  private push(eventId: number, body: Body): this {
    this.events.push({ index: this.events.length, eventId, timestamp: this.iso(), ...body } as HistoryEvent);
    return this;
  }
}
