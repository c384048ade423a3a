// The public API of the package. What is exported here has to stay in later releases.
export { type Client, type ClientOptions, createClient, SubmitManyError, type SubmitOptions } from "./client/client.js";
export type { Limit } from "./client/limit.js";
export type { PostOptions, RequestOptions } from "./client/messages.js";
export type { ClientMiddleware, OutgoingMessage, OutgoingWork } from "./client/middleware.js";
export type { RawClient } from "./client/raw.js";
export type { Member, MemberWithPath } from "./client/results.js";
export type { CallOptions, PathOptions, PublishedOptions, Run, Submitted } from "./client/run.js";
export type { Schedule } from "./client/schedule.js";
export type { Counts, RunStatus } from "./client/status.js";
export type { Work } from "./client/submission.js";
export type { Transaction } from "./client/transaction.js";
export type { Codec } from "./codec/chain.js";
export { encryption } from "./codec/encryption.js";
export { largeValues, type LargeValuesOptions, type ValueStore } from "./codec/large-values.js";
export type { JobContext, JobInfo, JobStep } from "./context.js";
export { cancelSelf, ControlError, noRetry, retryAfter, skip, snooze, throttled } from "./control.js";
export {
  AlreadyExistsError, CancelledError, CodecError, CodedError, DeniedError, type ErrorType, errorType, HeddleError, InvalidError,
  LeaseLostError, NoResultError, NotFoundError, OutcomeError, OverloadedError, RefusedError, RejectedError, ShutdownError,
  TimeoutError, UnavailableError, UndecidedError,
} from "./errors.js";
export type { Again, AgainOptions } from "./flow/again.js";
export type { ChildOptions } from "./flow/children.js";
export type { ReceiveOptions } from "./flow/events.js";
export type { Flow, FlowStepOptions } from "./flow/flow.js";
export type { Future } from "./flow/future.js";
export type { MapOptions } from "./flow/map.js";
export type { FlowStepContext } from "./flow/step-try.js";
export { existing, workflow } from "./graph/graph.js";
export type { Batch, BatchOptions, Condition, GraphNode, Group, Parent, Workflow, WorkflowOptions } from "./graph/graph.js";
export { approval, ended, type Wait, type WaitOptions } from "./graph/waits.js";
export type { Job } from "./jobs/job.js";
export type { KindDefinition, KindOptions } from "./jobs/kind-definition.js";
export type { JobOptions } from "./jobs/options.js";
export type { Decision, FormField, Question } from "./jobs/question.js";
export type { Retry } from "./jobs/retry.js";
export type { SignalDefinition, SignalOptions } from "./jobs/signal-definition.js";
export type { UniqueOptions } from "./jobs/unique.js";
export type { FlowHandler, Handler, JobHandler } from "./kinds/kind.js";
export { flow, type FlowKind, type FlowKindOptions, job, type JobKind, type Kind } from "./kinds/kind.js";
export { type FlowEvent, type Signal, signal } from "./kinds/signal.js";
export type { PreviewFilter, PreviewOptions } from "./preview/preview.js";
export type { Finding, FindingType, PreviewedFlow, PreviewedKind, PreviewReport } from "./preview/report.js";
export type { TlsOptions } from "./rpc/settings.js";
export type { Duration } from "./values/duration.js";
export type { Logger } from "./values/logger.js";
export type { Outcome, State } from "./values/outcome.js";
export type { Schema } from "./values/schema.js";
export type { Accepted, Storable, StorableFields, Stored, StoredFields } from "./values/stored.js";
export { uuidV7 as newRunId } from "./values/uuid.js";
export type { RunningAttempt, RunningStep, WorkerMiddleware } from "./worker/middleware.js";
export type { WorkerOptions } from "./worker/options.js";
export { createWorker, type Worker } from "./worker/worker.js";
