import { timestampDate } from "@bufbuild/protobuf/wkt";
import { type Counts as CountsProto, Mark } from "../gen/heddle/v1/common_pb.js";
import type { Workflow } from "../gen/heddle/v1/workflow_pb.js";
import { type State, stateOf } from "../values/outcome.js";

/** How many nodes are in each state. */
export type Counts = Record<State | "total", number>;

/** A snapshot of a run. `client.raw.workflows.get` has more. */
export interface RunStatus {
  id: string;
  name: string;
  state: State;
  paused: boolean;
  createdAt: Date;
  finishedAt: Date | undefined;
  /** All its jobs. A flow counts as one. */
  jobs: Counts;
  /** Its first 1,000 batches, with their direct members. */
  batches: { path: string; state: State; members: Counts }[];
  tags: string[];
  unique: string | undefined;
  /** The beginning of the error that has made the run fail. */
  error: string | undefined;
  /** The error of a flow whose rounds keep failing. */
  stuck: string | undefined;
  /** What became of the work of a flow that has ended without success. It is undefined if there was nothing to undo. */
  mark: "undone" | "undo failed" | "undo skipped" | "unsure" | undefined;
  /** Why the flow has a mark other than "undone". */
  markReason: string | undefined;
  /** For a flow that has begun anew, the id of the run in which it goes on. */
  liveRun: string | undefined;
}

const markNames: Partial<Record<Mark, RunStatus["mark"]>> = {
  [Mark.UNDONE]: "undone",
  [Mark.UNDO_FAILED]: "undo failed",
  [Mark.UNDO_SKIPPED]: "undo skipped",
  [Mark.UNSURE]: "unsure",
};

const countNames = ["total", "blocked", "scheduled", "available", "running", "retryable", "succeeded", "failed", "cancelled", "skipped"];

/** Returns the status in a message. */
export function statusOf(run: Workflow): RunStatus {
  return {
    id: run.id,
    name: run.name,
    state: stateOf(run.state),
    paused: run.paused,
    createdAt: run.createdAt ? timestampDate(run.createdAt) : new Date(0),
    finishedAt: run.finishedAt && timestampDate(run.finishedAt),
    jobs: countsOf(run.jobs),
    batches: run.batches.map(({ path, state, members }) => ({ path, state: stateOf(state), members: countsOf(members) })),
    tags: run.tags,
    unique: run.unique || undefined,
    error: run.error || undefined,
    stuck: run.stuck?.error,
    mark: markNames[run.mark],
    markReason: run.markReason || undefined,
    liveRun: run.liveRun || undefined,
  };
}

function countsOf(counts: CountsProto | undefined): Counts {
  return Object.fromEntries(countNames.map((name) => [name, Number(counts?.[name as keyof Counts] ?? 0)])) as Counts;
}
