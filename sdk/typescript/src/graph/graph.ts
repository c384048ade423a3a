// What users build graphs with. A mistake throws at the line that makes it, except for a cycle, which the engine finds.
import { InvalidError, withLocation } from "../errors.js";
import { Job } from "../jobs/job.js";
import { jobChecks, type JobOptions } from "../jobs/options.js";
import { uniqueChecks, type UniqueOptions } from "../jobs/unique.js";
import { checkBoolean, checkFields, checkInteger, checkKeys, checkName, type Checks, choose, invalid } from "../values/check.js";
import { shareClasses } from "../values/copies.js";
import { type Duration, durationProto, timeProto, toMillis } from "../values/duration.js";
import { type Outcome, outcomeBits } from "../values/outcome.js";
import { Wait } from "./waits.js";

/** The settings of a batch. */
export interface BatchOptions {
  /**
   * How many direct members may fail or be cancelled without failing the batch: a count, or a percentage such as "5%".
   * Default none.
   */
  tolerance?: number | `${number}%`;
  /** Keeps the batch from finishing until `run.seal` is called. */
  open?: boolean;
  /** The default priority of the members, from 1 to 4. */
  priority?: number;
  /**
   * Stops the batch once its failures exceed its tolerance, or a producer fails. Waiting members are cancelled, and running jobs finish
   * their attempt. When a retry or a dismissal brings the failures back within the tolerance, the stopped members continue.
   * Members that can run only after another member has failed, such as a rollback, are not stopped.
   */
  failFast?: boolean;
  /**
   * How many direct members may be in progress at once, at least 1. A member counts until it finishes, even between
   * attempts. Producers and waits do not count. Default: no limit.
   */
  concurrency?: number;
}

// A workflow takes all options of a batch except these.
const innerBatchOptions = ["failFast", "concurrency"] as const;
type RootOptions = Omit<BatchOptions, (typeof innerBatchOptions)[number]>;

/**
 * The settings of a workflow. `runAt` and `headers` apply to all its jobs, and `tenant` to those that have none, including
 * jobs that are added later. A search for one of its `tags` also finds its jobs.
 */
export interface WorkflowOptions extends RootOptions, UniqueOptions, Pick<JobOptions, "runAt" | "headers" | "tags" | "tenant"> {}

/** A dependency of a node: another node, which must succeed, or a condition returned by that node's `on` method. */
export type Parent = GraphNode | Condition;

const { priority, runAt, headers, tags, tenant } = jobChecks;
const rootChecks: Checks<RootOptions> = { tolerance: (_, value) => toleranceProto(value), open: checkBoolean, priority };
const batchChecks: Checks<BatchOptions> = { ...rootChecks, failFast: checkBoolean, concurrency: checkConcurrency };
const workflowChecks: Checks<WorkflowOptions> = { ...rootChecks, ...uniqueChecks, runAt, headers, tags, tenant };

/** Returns an empty workflow. Its name appears in lists of runs, and can be used as a filter. */
export function workflow(name: string, options: WorkflowOptions = {}): Workflow {
  checkName("workflow", name);
  withLocation(`workflow "${name}"`, () => {
    const misplaced = innerBatchOptions.find((field) => field in Object(options));
    if (misplaced) throw new InvalidError(`options: only a batch inside the workflow can have "${misplaced}"; put the jobs in a batch`);
    checkFields("options", options, workflowChecks);
  });
  return new Workflow(name, options);
}

/** Refers to a node that is already in the workflow, so that appended nodes can depend on it. Default outcome: "succeeded". */
export function existing(path: string, ...outcomes: (Outcome | "always")[]): Condition {
  if (typeof path !== "string" || path === "") throw invalid("path", path, "must name a node");
  return new Condition(path, outcomes.length > 0 ? outcomes : ["succeeded"]);
}

/** Checks a tolerance, and returns it as the fields of a BatchSpec. */
export function toleranceProto(tolerance: unknown): { toleranceCount?: number; tolerancePercent?: number } {
  if (typeof tolerance === "number") {
    checkInteger("tolerance", tolerance, 0);
    return { toleranceCount: tolerance };
  }
  const percent = Number(/^([\d.]+)%$/.exec(String(tolerance))?.[1]);
  if (!(percent <= 100)) throw invalid("tolerance", tolerance, 'must be a number of members, or a percentage from "0%" to "100%"');
  return { tolerancePercent: percent };
}

/** Throws unless a value is the concurrency of a batch or a map. */
export function checkConcurrency(field: string, value: unknown): void {
  if (value === 0) throw invalid(field, value, "must be at least 1; for no limit, omit it");
  checkInteger(field, value, 1);
}

/** A container for nodes: a workflow, a batch, or a set of nodes being appended to either. */
export interface Group {
  /** Adds a job, a flow or a wait. */
  add(work: Job | Wait): GraphNode;
  /** Adds several jobs or flows. */
  addAll(jobs: Iterable<Job>): this;
  /**
   * Adds a producer: a job that fills this group with `continueWith` or `addNow`. If the producer fails or is cancelled, the
   * group's tolerance does not cover it. The producer does not count toward a percentage tolerance, and is not listed in
   * the results. It cannot be a flow or depend on other nodes.
   */
  addFrom(producer: Job): this;
  /** Adds a batch. Its name must be unique in this group, or empty. */
  batch(name: string, options?: BatchOptions): Batch;
  /** Adds a node that waits for a duration after its parents finish, or until a date. */
  sleep(time: Duration | Date, options?: { name?: string }): GraphNode;
}

/** The direct members of a workflow or a batch. */
export class Nodes implements Group {
  /** @internal */
  readonly list: GraphNode[] = [];
  readonly #names = new Set<string>();
  readonly #onIterableError: ((error: unknown) => void) | undefined;

  /** @internal `onIterableError` sees what an iterable throws in `addAll`, also in inner batches. */
  constructor(onIterableError?: (error: unknown) => void) {
    this.#onIterableError = onIterableError;
  }

  add(work: Job | Wait): GraphNode {
    if (work instanceof Wait) return this.#push(new GraphNode(work.name, work));
    if (!(work instanceof Job)) throw new InvalidError("add: pass a job, as in Kind.job(args), or a wait");
    if (work.hasUniqueOptions) {
      const cure = work.options.uniqueByArgs ? "pass uniqueByArgs: false, and set unique on the workflow" : "set unique on the workflow";
      throw new InvalidError(`job of kind "${work.kind}": a node of a graph cannot have a unique key; ${cure}`);
    }
    return this.#push(new GraphNode(work.options.name ?? "", work));
  }

  addAll(jobs: Iterable<Job>): this {
    let isIterating = Symbol.iterator in Object(jobs);
    try {
      for (const job of jobs) {
        isIterating = false;
        this.add(job);
        isIterating = true;
      }
    } catch (error) {
      if (isIterating) this.#onIterableError?.(error);
      throw error;
    }
    return this;
  }

  addFrom(producer: Job): this {
    if (!(producer instanceof Job)) throw new InvalidError("addFrom: pass a job, as in Kind.job(args); for several items, use addAll");
    if (producer.isFlow) throw new InvalidError(`addFrom: "${producer.name}" is a flow, which cannot add to its batch; pass a job`);
    this.add(producer).rules.producer = true;
    return this;
  }

  batch(name: string, options: BatchOptions = {}): Batch {
    checkName("batch", name);
    withLocation(`batch "${name}"`, () => checkFields("options", options, batchChecks));
    return this.#push(new Batch(name, { options, members: new Nodes(this.#onIterableError) }));
  }

  sleep(time: Duration | Date, options: { name?: string } = {}): GraphNode {
    checkKeys("options", options, ["name"]);
    if (time instanceof Date) return this.add(new Wait({ until: timeProto(time, "sleep") }, options.name));
    const millis = toMillis(time, "sleep");
    if (millis === 0) throw invalid("sleep", time, "must be longer than 0");
    return this.add(new Wait({ for: durationProto(millis) }, options.name));
  }

  #push<N extends GraphNode>(node: N): N {
    if (this.#names.has(node.name)) throw new InvalidError(`two nodes are named "${node.name}"; names must be unique within a batch`);
    if (node.name) this.#names.add(node.name);
    this.list.push(node);
    return node;
  }
}

/** A graph of jobs and batches under construction. Create one with {@link workflow}. */
export class Workflow extends Nodes {
  readonly name: string;
  readonly options: Readonly<WorkflowOptions>;

  /** @internal */
  constructor(name: string, options: WorkflowOptions) {
    super();
    this.name = name;
    this.options = { ...options };
  }
}

/** A dependency that is met when a node finishes with one of the given outcomes. */
export class Condition {
  /** The node, or the path of one that is already in the workflow. */
  readonly parent: GraphNode | string;
  /** @internal The sum of the bits of the outcomes. */
  readonly bits: number = 0;

  /** @internal */
  constructor(parent: GraphNode | string, outcomes: (Outcome | "always")[]) {
    if (outcomes.length === 0) throw new InvalidError('on: name at least one outcome, such as "failed"');
    this.parent = parent;
    for (const outcome of outcomes) this.bits |= choose("outcome", outcome, { ...outcomeBits, always: 15 });
  }
}

interface BatchContent {
  options: BatchOptions;
  members: Nodes;
}

/** A job, wait or batch in a graph under construction. */
export class GraphNode {
  /** The node's name, or an empty string if it has none. */
  readonly name: string;
  /** @internal */
  readonly content: Job | Wait | BatchContent;
  /** @internal */
  readonly conditions: Condition[] = [];
  /** @internal The fields of its message that `addFrom` and the methods below set. A join of 0 means all parents. */
  readonly rules = { join: 0, cleanup: false, hold: false, producer: false };

  /** @internal */
  constructor(name: string, content: Job | Wait | BatchContent) {
    this.name = name;
    this.content = content;
  }

  /** Makes the node wait for all of these parents. Further calls add parents. */
  after(...parents: Parent[]): this {
    return this.#addParents(0, parents);
  }

  /** Makes the node wait for any one of these parents. */
  afterAny(...parents: Parent[]): this {
    return this.afterAtLeast(1, ...parents);
  }

  /** Makes the node wait for at least `count` of these parents. */
  afterAtLeast(count: number, ...parents: Parent[]): this {
    if (parents.length === 0) throw new InvalidError("afterAny and afterAtLeast need at least one parent");
    checkInteger("afterAtLeast", count, 1, parents.length);
    return this.#addParents(count, parents);
  }

  /** Returns a condition that is met when this node finishes with one of these outcomes. */
  on(...outcomes: (Outcome | "always")[]): Condition {
    return new Condition(this, outcomes);
  }

  /**
   * Marks the node as cleanup: it runs when its dependencies are met, even if its enclosing batches were cancelled.
   * It also waits for jobs further upstream that are still running.
   */
  cleanup(): this {
    this.rules.cleanup = true;
    return this;
  }

  /** If this node fails, keeps its dependents blocked until someone retries the node or calls `giveUp` on it. */
  holdOnFailure(): this {
    this.rules.hold = true;
    return this;
  }

  #addParents(join: number, parents: Parent[]): this {
    if (this.conditions.length > 0 && (join !== this.rules.join || join > 1)) {
      const advice = "move one condition to an empty batch, and depend on that batch";
      throw new InvalidError(`a node cannot mix after, afterAny and afterAtLeast, or repeat afterAtLeast; ${advice}`);
    }
    this.rules.join = join;
    for (const parent of parents) {
      const condition = parent instanceof GraphNode ? parent.on("succeeded") : parent;
      if (!(condition instanceof Condition)) throw invalid("parent", parent, "must be a value returned by add, batch, on or existing");
      this.conditions.push(condition);
    }
    return this;
  }
}

/**
 * A node that groups other nodes, its members. They can start once the batch starts, and the batch finishes when they all
 * finish.
 */
export class Batch extends GraphNode implements Group {
  /** @internal */
  declare readonly content: BatchContent;

  add(work: Job | Wait): GraphNode {
    return this.content.members.add(work);
  }

  addAll(jobs: Iterable<Job>): this {
    this.content.members.addAll(jobs);
    return this;
  }

  addFrom(producer: Job): this {
    this.content.members.addFrom(producer);
    return this;
  }

  batch(name: string, options?: BatchOptions): Batch {
    return this.content.members.batch(name, options);
  }

  sleep(time: Duration | Date, options?: { name?: string }): GraphNode {
    return this.content.members.sleep(time, options);
  }
}

shareClasses({ Condition, GraphNode, Workflow });
