import { noRetry } from "../control.js";
import { InvalidError } from "../errors.js";
import { CallType } from "../gen/heddle/v1/flow_pb.js";
import type { Decision, Question } from "../jobs/question.js";
import { runningFlow } from "../scope.js";
import { checkFields, type Checks } from "../values/check.js";
import { shareClasses } from "../values/copies.js";
import { type Duration, toMillis } from "../values/duration.js";
import type { Logger } from "../values/logger.js";
import { checkSchema, type Schema } from "../values/schema.js";
import type { Stored } from "../values/stored.js";
import { uuidText } from "../values/uuid.js";
import { never } from "./call-promise.js";
import type { Call } from "./call.js";
import { askQuestion, checkFunction, checkNameComesFirst } from "./children.js";
import { durationEvent, eventOf, type EventOfFirst, timeEvent } from "./events.js";
import { Future, pathOfFlow } from "./future.js";
import { readAnswer } from "./read.js";
import type { Round } from "./round.js";
import type { FlowStepContext } from "./step-try.js";
import { quote } from "./text.js";
import type { WaitEvent } from "./waits.js";

/** The options of a flow's step. */
export interface FlowStepOptions<T> {
  /** Checks the stored result in every round. */
  result?: Schema<T>;
  /** Limits one try. Default: the `timeout` of the flow. */
  timeout?: Duration;
  /** Takes the work back if it has succeeded, and the flow then fails or is cancelled. It makes calls as the flow does. */
  undo?(result: T): unknown;
}

const stepChecks: Checks<FlowStepOptions<unknown>> = {
  result: checkSchema,
  timeout: (field, value) => toMillis(value, field),
  undo: checkFunction,
};

/**
 * What the function of a flow makes its calls with. The function runs again from its first line each time the flow wakes,
 * so everything that changes the world or reads it belongs in a call. It may await only calls, and promises that are made of them.
 */
export class Flow {
  /** @internal */
  readonly round: Round;
  #log?: Logger;

  /** @internal */
  constructor(round: Round) {
    this.round = round;
    for (const [name, method] of methods) Reflect.set(this, name, method.bind(this)); // So users can destructure f.
  }

  /** The id of the flow's run. */
  get runId(): string {
    return uuidText(this.round.host.lease.workflowId);
  }

  /** Logs with the job of the flow. It is silent while the function repeats what an earlier round has done. */
  get log(): Logger {
    const { round } = this;
    const at = (level: keyof Logger): Logger["info"] => {
      // The logger is not part of the flow: it may use a client, and its rejections are its own.
      return (message, fields) => round.isPastReplay && runningFlow.run(undefined, () => round.host.context.log[level](message, fields));
    };
    this.#log ??= { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
    return this.#log;
  }

  /** Runs a step whose stored result is read by a schema. */
  step<T>(name: string, work: (context: FlowStepContext) => unknown, options: FlowStepOptions<T> & { result: Schema<T> }): Promise<T>;
  /**
   * Runs `work` in this worker, and stores its result before it returns. If that throws, the flow's retry policy repeats it, and only
   * the last error is thrown here, as an OutcomeError. If the worker dies, the step runs again, so pass its `key` on.
   */
  step<T>(name: string, work: (context: FlowStepContext) => T, options?: FlowStepOptions<Stored<Awaited<T>>>): Promise<Stored<Awaited<T>>>;
  step(name: string, work: (context: FlowStepContext) => unknown, options?: FlowStepOptions<unknown>): Promise<unknown> {
    return this.#call("step", name, work, () => {
      checkFunction(`the work of the step ${quote(name)}`, work);
      if (options) checkFields(`the options of the step ${quote(name)}`, options, stepChecks);
      const { result, timeout, undo } = options ?? {};
      const read = (ended: Call) => readAnswer(ended, result, this.round.versioning);
      let call: Call | undefined;
      // It is registered first, since a cancel may stop the function at the step.
      if (undo) this.round.undos.register(() => call?.hasSucceeded && new Future(this.round, call, read).get().then(undo));
      const timeoutMs = timeout === undefined ? undefined : toMillis(timeout);
      const step = this.round.steps.add({ name, work, timeoutMs, schema: result }, read, undo !== undefined);
      call = step.call;
      return step.promise;
    });
  }

  /** Waits for a while, counted from when the flow first gets here. */
  sleep(name: string, duration: Duration): Promise<void> {
    return this.#call("sleep", name, duration, () => this.#sleep(name, durationEvent(duration, `the duration of the sleep ${quote(name)}`)));
  }

  /** Waits until a time, by the engine's clock. */
  sleepUntil(name: string, time: Date): Promise<void> {
    return this.#call("sleepUntil", name, time, () => this.#sleep(name, timeEvent(time, `the time of the sleep ${quote(name)}`)));
  }

  #sleep(name: string, event: WaitEvent): Promise<void> {
    return this.round.waits.wait({ name, type: CallType.SLEEP, kind: "" }, [event], () => undefined);
  }

  /**
   * Waits for one of up to 100 events, and returns its key. If several have happened already, the first in the object wins.
   * It cancels nothing, and it leaves a message in the mailbox: call `receive` next.
   */
  first<K extends string>(name: string, events: Record<K, EventOfFirst>): Promise<K> {
    return this.#call("first", name, events, () => {
      if (Array.isArray(events)) throw new InvalidError(`the events of ${quote(name)} are a list; name them, as in { late: "1h" }`);
      const keys = Object.keys(events) as K[];
      const list = keys.map((key) => eventOf(this.round, key, events[key]));
      return this.round.waits.wait({ name, type: CallType.FIRST, kind: "" }, list, (winner) => keys[winner] as K);
    });
  }

  /**
   * Puts a question to people, and waits for a yes. It throws a RejectedError after a no, and an UndecidedError once `within`
   * is over. A question that is open when the flow ends is withdrawn.
   */
  ask(name: string, question: Question, options?: { within?: Duration }): Promise<Decision> {
    return this.startAsking(name, question, options).get();
  }

  /** Puts a question to people as {@link ask} does, but does not wait. */
  startAsking(name: string, question: Question, options?: { within?: Duration }): Future<Decision> {
    return askQuestion(this.round, name, question, options);
  }

  /** Answers the message that was received last. Only the first answer counts. It is sent before the next step or wait. */
  reply(value?: unknown): void {
    this.round.driver.request(() => this.round.replies.reply({ value }));
  }

  /** Answers the last message with an error or a text. The sender gets a RejectedError. Later rounds have to reject it too. */
  reject(reason: unknown): void {
    this.round.driver.request(() => this.round.replies.reply({ rejection: reason }));
  }

  /** Sets what `run.published` reads. The value is encoded whenever the flow stores something, so pass an object just once. */
  publish(state: unknown): void {
    this.round.driver.request(() => (this.round.writer.published = state));
  }

  /**
   * Registers a function that runs if the flow fails or is cancelled: the last one first, until one fails. In a branch, use
   * the option `undo` of the call instead, because the line after an await is never reached if another branch fails first.
   */
  undo(fn: () => unknown): void {
    this.round.driver.request(() => {
      checkFunction("undo", fn);
      this.round.undos.register(fn);
    });
  }

  /**
   * Reports whether the flow takes the new branch of a change that has this name. It is false in flows that an earlier release
   * has brought past this line, and it stays the same in later rounds. List the name in the option `versioned` of the kind, or the
   * flow is stuck.
   *
   * In a kind without that option, it turns false if a worker whose code lacks this line has meanwhile made a call of the old branch, and
   * a flow in which it has been true is strict from then on.
   * In such a kind, give the steps in which the branches differ names of their own, because a stored step does not show which body it has run.
   */
  since(change: string): boolean {
    return this.round.driver.request(() => this.round.since(change)) ?? false;
  }

  /** Throws an error that ends the flow as failed. Write `throw f.fail(...)`, so that TypeScript knows that the code ends there. */
  fail(reason: unknown): never {
    throw noRetry(reason);
  }

  /** Returns the time of the newest answer that the function has got, or else that of the start. It is the same in every round. */
  now(): Date {
    return new Date(Math.floor(this.round.flowNowUs / 1000));
  }

  /** Returns where the flow is in its run, which is empty if it was submitted alone. It asks the engine, so call it in a step. */
  path(): Promise<string> {
    return pathOfFlow(this.round);
  }

  #call<T>(method: string, name: string, second: unknown, make: () => Promise<T>): Promise<T> {
    const promise = this.round.driver.request(() => {
      checkNameComesFirst(method, name, second);
      return make();
    });
    return promise ?? never();
  }
}

const methods = Object.entries(Object.getOwnPropertyDescriptors(Flow.prototype))
  .filter(([name, { value }]) => typeof value === "function" && name !== "constructor")
  .map(([name, { value }]) => [name, value as Function] as const);

/** Returns the round behind the first argument of a method such as `run`. */
export function roundOf(f: Flow): Round {
  if (f instanceof Flow) return f.round;
  throw new InvalidError("this is a call of a flow, so pass the flow's f first; outside a flow, use a client");
}

shareClasses({ Flow });
