import { type Codec, CodecChain } from "../codec/chain.js";
import { AlreadyExistsError, HeddleError, InvalidError, messageOf, NotFoundError, withLocation } from "../errors.js";
import { KindService } from "../gen/heddle/v1/kind_pb.js";
import { LimitService } from "../gen/heddle/v1/limit_pb.js";
import { ScheduleService } from "../gen/heddle/v1/schedule_pb.js";
import { type Submission, SubmissionSchema, type SubmitResult, WorkflowService } from "../gen/heddle/v1/workflow_pb.js";
import { Job } from "../jobs/job.js";
import type { KindDefinition } from "../jobs/kind-definition.js";
import { checkHeaders } from "../jobs/options.js";
import { kindDefaultsProto } from "../jobs/stored-defaults.js";
import { Connection } from "../rpc/connection.js";
import type { WrapTransport } from "../rpc/engine.js";
import { type ConnectionOptions, connectionSettings } from "../rpc/settings.js";
import { refuseInFlow, runningJob } from "../scope.js";
import { checkKeys, checkList, checkRequiredText, invalid } from "../values/check.js";
import { shareClasses } from "../values/copies.js";
import { adaptPino, checkLogger, defaultLogger, type Logger } from "../values/logger.js";
import { isEdited } from "../values/schema.js";
import { uuidV7 } from "../values/uuid.js";
import { warnOnce } from "../values/warnings.js";
import { type Limit, limitRequest } from "./limit.js";
import { aroundSubmit, type ClientMiddleware } from "./middleware.js";
import { originHeader } from "./origin.js";
import { type RawClient, rawClient } from "./raw.js";
import { withStoredArgs } from "./repeat.js";
import { type CallOptions, Run, type RunningHandler, type Submitted } from "./run.js";
import { type Schedule, scheduleProto } from "./schedule.js";
import { StoredKeys } from "./stored-keys.js";
import { checkedId, submissionOf, type Work } from "./submission.js";
import { Submitter } from "./submitter.js";
import { submitInTransaction, type Transaction } from "./transaction.js";
import { Waiter } from "./waiter.js";

/** Options for {@link createClient}. */
export interface ClientOptions extends ConnectionOptions {
  /** Codecs that encode the payloads of this client and its workers, applied in order. Unencoded payloads can still be read. */
  codecs?: readonly Codec[];
  /** Middleware for outgoing submissions and messages. The first in the list is the outermost. */
  middleware?: readonly ClientMiddleware[];
  /** The logger for the client and its workers. Default: standard error. */
  logger?: Logger;
  /** The engines' schema in Postgres, for calls with `tx`. Default "heddle". */
  schema?: string;
}

/** Options for a single submission. */
export interface SubmitOptions extends CallOptions {
  /** The work is enqueued if and only if this transaction commits. Commit before you wait for the run. */
  tx?: Transaction;
  /** The run ID, from `newRunId`. Submitting the same work again with the same ID has no effect. */
  id?: string;
}

/** Thrown by `submitMany` when some submissions failed. The others were submitted. */
export class SubmitManyError extends HeddleError {
  /** The outcome of each submission, in input order. */
  readonly results: readonly PromiseSettledResult<Run>[];

  /** @internal */
  constructor(results: PromiseSettledResult<Run>[]) {
    const failed = results.filter((result) => result.status === "rejected");
    const cause: unknown = failed[0]?.reason;
    super(`${failed.length} of ${results.length} submissions failed; the first error is: ${messageOf(cause)}`, { cause });
    this.results = results;
  }
}

/** Creates a client. It connects on first use, so the engines may start later. One client per process is enough. */
export function createClient(options: ClientOptions = {}): Client {
  return createClientWith(options);
}

/** @internal Is {@link createClient} for the test engine, which has to see the calls. */
export function createClientWith(options: ClientOptions, wrapTransport?: WrapTransport): Client {
  checkKeys("createClient", options, ["engine", "token", "tls", "retryFor", "codecs", "middleware", "logger", "schema"]);
  const { logger: givenLogger = defaultLogger, middleware = [], schema = "heddle" } = options;
  checkRequiredText("schema", schema, 63);
  checkList("middleware", middleware, 100, (field, each) => {
    const { submit, message }: ClientMiddleware = Object(each);
    if (!submit && !message) throw invalid(field, each, "must have a submit or message method");
  });
  checkLogger("logger", givenLogger);
  const logger = adaptPino(givenLogger);
  const connection = new Connection(connectionSettings(options), logger, wrapTransport);
  const senders = { submitter: new Submitter(connection), waiter: new Waiter(connection, logger), storedKeys: new StoredKeys(connection) };
  return new Client({ connection, codecs: new CodecChain(options.codecs), logger, middleware, schema, ...senders });
}

// What a client shares with those that it gives to handlers.
interface Parts {
  connection: Connection;
  codecs: CodecChain;
  logger: Logger;
  middleware: readonly ClientMiddleware[];
  schema: string;
  submitter: Submitter;
  waiter: Waiter;
  storedKeys: StoredKeys;
  raw?: RawClient;
}

/** Submits and controls work. Create one with {@link createClient}. While it is idle, it does not keep the process alive. */
export class Client {
  /** @internal */
  readonly codecs: CodecChain;
  /** @internal */
  readonly logger: Logger;
  /** @internal */
  readonly middleware: readonly ClientMiddleware[];
  /** @internal */
  readonly schema: string;
  /** @internal */
  readonly waiter: Waiter;
  /** @internal */
  readonly handler: RunningHandler | undefined;
  readonly #parts: Parts;

  /** @internal */
  constructor(parts: Parts, handler?: RunningHandler) {
    this.codecs = parts.codecs;
    this.logger = parts.logger;
    this.middleware = parts.middleware;
    this.schema = parts.schema;
    this.waiter = parts.waiter;
    this.handler = handler;
    this.#parts = parts;
  }

  /** @internal This is a getter, so that a client which is logged does not show its token. */
  get connection(): Connection {
    return this.#parts.connection;
  }

  /** The full engine API, for operations that have no client method. Codecs and middleware are not applied. */
  get raw(): RawClient {
    return (this.#parts.raw ??= rawClient(this.connection));
  }

  /**
   * Atomically submits a job, a flow or a workflow. Concurrent calls are batched into shared requests, and a lost response
   * never causes a duplicate. After an UnavailableError or an abort, the run may still have been created. To resubmit
   * safely, use the `id` option or a unique key.
   */
  async submit<R = void>(work: Work<R>, options: SubmitOptions = {}): Promise<Run<R>> {
    checkKeys("options of submit", options, ["tx", "id", "signal"]);
    const id = options.id === undefined ? uuidV7() : checkedId(options.id);
    return this.#throughMiddleware(work, submissionOf(work, this.codecs, id), options);
  }

  /**
   * Submits each item as a separate run, and returns the runs in input order. Throws a SubmitManyError if the engine rejects
   * some items. With `tx`, either all items are written or none.
   */
  async submitMany<R = void>(works: Iterable<Work<R>>, options: Omit<SubmitOptions, "id"> = {}): Promise<Run<R>[]> {
    checkKeys("options of submitMany", options, ["tx", "signal"]);
    if (!works?.[Symbol.iterator]) throw new InvalidError("submitMany: pass an array; for one job or workflow, use submit");
    const all = [...works].map((work, i) => ({ work, plain: withLocation(`work ${i}`, () => submissionOf(work, this.codecs, uuidV7())) }));
    if (options.tx !== undefined) return this.#writeMany(options.tx, all, options.signal);
    const runs = all.map(({ work, plain }) => this.#throughMiddleware(work, plain, options));
    const results = await Promise.allSettled(runs);
    if (results.some(({ status }) => status === "rejected")) throw new SubmitManyError(results);
    return Promise.all(runs);
  }

  /** Returns a handle for the run with this ID, without contacting an engine. */
  run<R = unknown>(id: string): Run<R> {
    checkRequiredText("run ID", id);
    return new Run(this, id);
  }

  /** Returns the run that holds a unique key, or else the newest one that had it. It throws a NotFoundError if there is none. */
  async find<R = unknown>(key: string, options?: CallOptions): Promise<Run<R>> {
    checkRequiredText("key", key);
    const found = await this.withStoredKey(key, (unique) => this.connection.ask("find", WorkflowService.method.find, { unique }, options));
    return new Run(this, found.workflowId);
  }

  /** Stores a kind's default options in the engine. They then apply to its jobs submitted from any language, HTTP or SQL. */
  async putKind<A, R>(kind: KindDefinition<A, R, never>, options?: CallOptions): Promise<void> {
    if (!kind?.wireName) throw invalid("kind", kind, "must be a kind declared with job() or flow()");
    const defaults = kindDefaultsProto(kind);
    await this.connection.ask(`put kind ${kind.name}`, KindService.method.put, { defaults }, options);
    this.#parts.storedKeys.forget();
  }

  /**
   * Creates or updates a schedule. It is safe to call at every startup: an operator's edits are kept until your program
   * passes a different definition.
   */
  async putSchedule(schedule: Schedule, options?: CallOptions): Promise<void> {
    const request = { schedule: await this.#scheduleProto(schedule, options) };
    const answer = await this.connection.ask(`put schedule ${schedule.name}`, ScheduleService.method.put, request, options);
    for (const warning of answer.schedule?.warnings ?? []) this.#warnOfSchedule(schedule.name, warning);
  }

  /**
   * Atomically creates or updates these schedules, and deletes all other schedules that have the same owner. `owner` is a
   * name that you choose, such as your program's name.
   */
  async applySchedules(owner: string, schedules: readonly Schedule[], options?: CallOptions): Promise<void> {
    checkRequiredText("owner", owner);
    const request = { owner, schedules: await Promise.all(schedules.map((schedule) => this.#scheduleProto(schedule, options))) };
    const { warnings, deleted } = await this.connection.ask(`apply schedules of ${owner}`, ScheduleService.method.apply, request, options);
    for (const { name, text } of warnings) this.#warnOfSchedule(name, text);
    if (deleted.length > 0) this.logger.info("deleted schedules that their owner no longer lists", { owner, schedules: deleted });
  }

  /** Starts a run of a schedule now, even if an earlier run is unfinished or the schedule is paused. */
  async triggerSchedule(name: string, options?: CallOptions): Promise<Run> {
    const request = { name, workflowId: uuidV7() };
    return this.run((await this.connection.ask(`trigger schedule ${name}`, ScheduleService.method.trigger, request, options)).workflowId);
  }

  /** Deletes a schedule. Runs that already started continue. */
  deleteSchedule(name: string, options?: CallOptions): Promise<void> {
    return this.connection.remove(`delete schedule ${name}`, (engine, call) => engine.api(ScheduleService).delete({ name }, call), options);
  }

  /** Creates or replaces the limit with this `match`. Like `putSchedule`, it is safe to call at every startup. */
  async putLimit(limit: Limit, options?: CallOptions): Promise<void> {
    const { kept, warnings } = await this.connection.ask("put limit", LimitService.method.put, limitRequest(limit), options);
    if (kept) this.logger.warn("limit not updated, because an operator changed it; set overwrite to replace their change", { match: limit.match });
    for (const warning of warnings) this.logger.warn("a limit may not do what you expect", { match: limit.match, warning });
  }

  /** Removes the limit with this `match`. */
  deleteLimit(match: string, options?: CallOptions): Promise<void> {
    return this.connection.remove(`delete limit ${match}`, (engine, call) => engine.api(LimitService).delete({ match }, call), options);
  }

  /** Closes idle connections. Calls in progress continue. The process can exit without calling this method. */
  close(): void {
    this.connection.close();
  }

  /** @internal Returns the client for a handler. With the lease, the engine can refuse a wait for the handler's own batch. */
  forRun(runId: string, lease?: RunningHandler["lease"]): Client {
    return new Client(this.#parts, { runId, lease });
  }

  /** @internal Calls `use` with a key as the codecs store it. A run may be older than the codecs, so it then tries the key as it is. */
  async withStoredKey<T>(key: string, use: (stored: string) => Promise<T>): Promise<T> {
    const stored = this.codecs.uniqueKey(key);
    try {
      return await use(stored);
    } catch (error) {
      if (stored !== key && error instanceof NotFoundError) return use(key);
      throw error;
    }
  }

  // Passes work through the middleware and the codecs. It then goes to the engine, into the transaction, or into `collected`.
  async #throughMiddleware<R>(work: Work<R>, plain: Submission, { tx, id, signal }: SubmitOptions, collected?: Submission[]): Promise<Run<R>> {
    refuseInFlow("submit");
    const outgoing = { name: work instanceof Job ? work.kind : work.name, work, headers: plain.headers };
    const run = await aroundSubmit(this.middleware, outgoing, async () => {
      checkHeaders("headers", plain.headers);
      // Work without a key needs the header too, because the stored defaults of its kind may give it one.
      const origin = this.handler ?? runningJob.getStore();
      if (origin) plain.headers[originHeader] = origin.runId;
      const submission = await this.codecs.encodeMessage(SubmissionSchema, plain);
      signal?.throwIfAborted();
      if (tx === undefined) return this.#send(work, submission, { id, signal });
      if (collected) collected.push(submission);
      else await submitInTransaction(tx, this.schema, [submission]);
      return new Run(this, plain.id, { work });
    });
    if (!(run instanceof Run)) throw new InvalidError("middleware: submit must return the run that next() returns");
    return run as Run<R>;
  }

  async #send<R>(work: Work<R>, submission: Submission, options: SubmitOptions): Promise<Run<R>> {
    const began = performance.now();
    const mayGetWrongKey = isEditedWithoutKey(work, submission);
    if (mayGetWrongKey) await this.#applyStoredKey(work, submission, options.signal);
    const { id, submitted, open, unique } = await this.#submitOrRepeat(work, submission, options);
    if (mayGetWrongKey && unique && !submission.unique && unique !== work.keyOfArgs) {
      warnOnce(`kind "${work.kind}": the unique key was computed after the schema changed the arguments; declare the kind with uniqueByArgs`);
    }
    return new Run(this, id, { work, submitted: (submitted || "created") as Submitted, openSince: open ? began : undefined });
  }

  async #scheduleProto(schedule: Schedule, options: CallOptions | undefined) {
    const message = await scheduleProto(schedule, this.codecs);
    if (isEditedWithoutKey(schedule.work, message.work!)) await this.#applyStoredKey(schedule.work, message.work!, options?.signal);
    return message;
  }

  async #applyStoredKey(work: Job, submission: Submission, signal: AbortSignal | undefined): Promise<void> {
    if (await this.#parts.storedKeys.isUniqueByArgs(work.kind, signal)) submission.unique = this.codecs.uniqueKey(work.keyOfArgs);
  }

  #submitOrRepeat(work: Work, submission: Submission, { id, signal }: SubmitOptions): Promise<SubmitResult> {
    const { submitter } = this.#parts;
    const result = submitter.submit(submission, signal);
    if (id === undefined) return result;
    return result.catch(async (error: unknown) => {
      const repeat = error instanceof AlreadyExistsError && (await withStoredArgs(this, work, submission, signal));
      if (!repeat) throw error;
      return submitter.submit(repeat, signal);
    });
  }

  // Nothing is written until all the work has passed the middleware and the codecs.
  async #writeMany<R>(tx: Transaction, all: { work: Work<R>; plain: Submission }[], signal: AbortSignal | undefined): Promise<Run<R>[]> {
    const collected: Submission[] = [];
    const runs: Run<R>[] = [];
    for (const { work, plain } of all) runs.push(await this.#throughMiddleware(work, plain, { tx, signal }, collected));
    await submitInTransaction(tx, this.schema, collected);
    return runs;
  }

  #warnOfSchedule(schedule: string, warning: string): void {
    this.logger.warn("a schedule may not do what you expect", { schedule, warning });
  }
}

function isEditedWithoutKey(work: Work, submission: Submission): work is Job {
  return work instanceof Job && !submission.unique && isEdited(work.written);
}

shareClasses({ Client, SubmitManyError });
