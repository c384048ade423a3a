import type { Job } from "./gen/api.ts";
import type { StateName } from "./state.ts";
import type { Troubled } from "./trouble.tsx";

/** A node as actions need to know it. */
export interface Target {
  workflowId: string;
  /** 0: the workflow itself. */
  node: number;
  /** As people know it: its name, or its kind. */
  label: string;
  state: StateName;
  /** Of a job. */
  kind?: string | undefined;
  /** Failed with edges that wait for a decision. */
  held?: boolean;
  /** Of a flow: whether it is stuck, and its mark. Of any job: whether its failure is settled. */
  trouble?: (Troubled & Pick<Job, "handled" | "resolved" | "replaced" | "obsolete" | "argsJson" | "queue" | "kind" | "producer">) | undefined;
  /** Of a job: it is a node of a graph, and was not submitted alone. */
  inGraph?: boolean;
  /** Of a run. */
  paused?: boolean;
}

/** A batch or a graph, with how many of its jobs have failed and were cancelled. */
export interface GroupTarget extends Target {
  open?: boolean;
  failed: number;
  cancelled: number;
  /** People have resolved all its failures. */
  isResolved?: boolean;
  /** The run was cancelled, but has not finished yet. */
  isStopping?: boolean;
  /** The run was cancelled by force. */
  isForced?: boolean;
  /** The batch has the jobs of one item, such as a customer. */
  isItem?: boolean;
  /** A repair has skipped it. */
  isObsolete?: boolean;
}
