import { timestampDate } from "@bufbuild/protobuf/wkt";
import { type Counts as CountsProto, Mark } from "../gen/heddle/v1/common_pb.js";
import type { Workflow } from "../gen/heddle/v1/workflow_pb.js";
import { type State, stateOf } from "../values/outcome.js";

/** How many nodes are in each state. */
export type Counts = Record<State | "total", number>;

/** A snapshot of a run. For more detail, use `client.raw.workflows.get`. */
export interface RunStatus {
  id: string;
  name: string;
  state: State;
  paused: boolean;
  createdAt: Date;
  finishedAt: Date | undefined;
  /** The run's job counts by state. A flow counts as one job. */
  jobs: Counts;
  /** The run's first 1,000 batches, with the counts of their direct members. */
  batches: {
    path: string;
    state: State;
    members: Counts;
    /** True if the batch stopped its members because of `failFast`, and they have not been resumed. Otherwise absent. */
    failedFast?: boolean;
  }[];
  tags: string[];
  unique: string | undefined;
  /** The error that caused the run to fail, possibly truncated. */
  error: string | undefined;
  /** If the flow is stuck, the error with which its replays keep failing. */
  stuck: string | undefined;
  /** The compensation status of a flow that failed or was cancelled. Undefined if there was nothing to undo. */
  mark: "undone" | "undo failed" | "undo skipped" | "unsure" | undefined;
  /** The reason why `mark` is not "undone". */
  markReason: string | undefined;
  /** If the flow continued as new with `again`, the ID of its current run. */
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
    batches: run.batches.map(({ path, state, members, failedFast }) => ({
      path,
      state: stateOf(state),
      members: countsOf(members),
      ...(failedFast && { failedFast }),
    })),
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
