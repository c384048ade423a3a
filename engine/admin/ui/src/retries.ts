// The retries of one node. The admin page sends the user's intent, and the engine selects the jobs.
import type { Option, Options, Question } from "./components/dialog.tsx";
import { toast } from "./components/toast.tsx";
import type { AdviceStep, Plan, RetryRequest } from "./gen/api.ts";
import { actionWithQuestion, confirmAndPerform, nodeAddress, repairOutcome, type Action } from "./perform.ts";
import { planOf } from "./plan.ts";
import { call, callWithId } from "./rpc.ts";
import type { GroupTarget, Target } from "./target.ts";

type NamedNode = Pick<Target, "workflowId" | "node" | "label">;
type Naming = Pick<Action, "label" | "effect" | "isSecondary">;

interface RetryQuestion extends Question {
  /** The text of the toast after the engine has retried some jobs. */
  outcome: string;
}

export const EXPLICIT_RETRY = "Retry explicitly";

export const downstream = { name: "downstream", label: "Also reset downstream jobs that already ran, including failure branches" };

export const INCLUDE_OMITTED = "Also retry emails that may have been delivered, and jobs that somebody has resolved";

const includeOmitted: Option = { name: "includeOmitted", label: (plan, isTicked) => (plan.omitted || isTicked ? INCLUDE_OMITTED : "") };

const resume: Naming = { label: "Resume cancelled work", effect: "Runs the work that was cancelled" };

function explicit(effect: string): Naming {
  return { label: EXPLICIT_RETRY, effect, isSecondary: true };
}

function resuming(t: NamedNode, question: RetryQuestion): RetryQuestion {
  return { ...question, title: `Resume the cancelled work of ${t.label}?`, action: resume.label };
}

export function jobRetries(t: Target): Action[] {
  const question: RetryQuestion = {
    title: `Retry ${t.label}?`,
    repairs: t.workflowId,
    action: "Retry",
    options: [downstream],
    outcome: `${t.label} will run again`,
  };
  if (t.state === "cancelled") return [explicitRetry(t, resume, resuming(t, question))];
  return [recommendedRepair(t, question), explicitRetry(t, explicit("Retries even a tolerated or resolved failure, and can reset downstream jobs"), question)];
}

export function groupRetries(t: GroupTarget): Action[] {
  const question: RetryQuestion = {
    title: `Retry everything that failed${t.cancelled ? " or was cancelled" : ""} in ${t.label}?`,
    text: "This includes tolerated failures.",
    repairs: t.workflowId,
    action: "Retry",
    options: [downstream],
    outcome: `${t.label} is being retried`,
  };
  if (t.state === "cancelled" || (t.state !== "failed" && t.failed === 0)) return [explicitRetry(t, resume, resuming(t, question))];
  const repair = recommendedRepair(t, {
    ...question,
    title: `Retry the failures of ${t.label}?`,
    text: "",
  }, "Retry failed");
  // The advice for a paused run is to resume it, but people may want to repair it first.
  return [{ ...repair, isRepair: !t.paused, isSecondary: t.paused ?? false }, explicitRetry(t, explicit("Also retries tolerated failures and cancelled work"), question)];
}

export function flowRetries(t: Target): Action[] {
  const naming = explicit("Also repeats the calls that were cancelled");
  const onlyUndoes = "If compensation has already started, only the compensation continues.";
  let question: RetryQuestion = {
    title: `Retry ${t.label}?`,
    text: `The flow continues, and repeats the unsuccessful calls that it has not handled. ${onlyUndoes}`,
    action: "Retry",
    options: t.node === 0 ? [] : [downstream],
    outcome: `${t.label} continues`,
  };
  if (t.trouble?.mark === "MARK_UNDO_FAILED") {
    question = {
      ...question,
      title: `Retry the compensation of ${t.label}?`,
      text: "The flow continues its compensation. The original work is not retried.",
      action: "Retry compensation",
      outcome: `${t.label} continues its compensation`,
    };
  } else if (t.state === "cancelled") {
    const text = `The flow continues as if it had never been cancelled, even if you have reverted its work manually. ${onlyUndoes}`;
    return [explicitRetry(t, resume, { ...resuming(t, question), text, danger: true })];
  }
  return [recommendedRepair(t, question), explicitRetry(t, naming, question)];
}

export function runAnyway(t: NamedNode): Action {
  return explicitRetry(t, { label: "Run anyway", effect: "Runs the work that a repair has skipped" }, {
    title: `Run ${t.label} anyway?`,
    text: "It runs although its start condition no longer holds. Work that has succeeded is not repeated.",
    action: "Run anyway",
    repairs: t.workflowId,
    outcome: `${t.label} will run`,
  });
}

/** Retries a node that the engine lists as incomplete. */
export function finishIncomplete(t: NamedNode): Action {
  return explicitRetry(t, { label: "Finish it" }, {
    title: `Finish ${t.label}?`,
    text: "Its remaining work runs, even if its start condition no longer holds. Work that has succeeded is not repeated.",
    action: "Finish it",
    repairs: t.workflowId,
    outcome: `The rest of ${t.label} will run`,
  });
}

/** Throws unless the nodes are still out of date. Somebody else may have repeated them while a question was open. */
export async function requireOutOfDate(workflowId: string, nodes: number[]): Promise<void> {
  const { outOfDate = [], outOfDateCalls = [] } = (await call("WorkflowService/Get", { workflowId })).workflow ?? {};
  const listed = new Set([...outOfDate, ...outOfDateCalls.map((c) => c.node)]);
  if (!nodes.every((node) => listed.has(node))) throw new Error("Nothing was repeated, because the out-of-date work has changed; check the run again");
}

/**
 * Restarts a flow from one of its calls. A standalone flow has no downstream jobs. If the reason is an out-of-date batch,
 * outOfDateNode names it.
 */
export function restartFlow(t: NamedNode, fromCall: string, isStandalone: boolean, outOfDateNode?: number): Action {
  const request = (options: Options, despite: string[] = []): RetryRequest => ({ ...nodeAddress(t), fromCall, despite, downstream: options.downstream ?? false });
  const action = actionWithQuestion({ label: "Run again from here" }, {
    title: `Run ${t.label} again from ${fromCall}?`,
    text: "The flow discards the results of this call and all later calls, and repeats them. Messages that they received return to the mailbox. Their earlier effects are not undone.",
    action: "Run again",
    danger: true,
    note: true,
    options: isStandalone ? [] : [{ ...downstream, label: "Also reset the jobs downstream of the flow that already ran" }],
  }, async (a) => {
    if (outOfDateNode) await requireOutOfDate(t.workflowId, [outOfDateNode]);
    return repairOutcome(await callWithId("WorkflowService/Retry", { ...request(a.options, a.despite), note: a.note }), `${t.label} runs again from ${fromCall}`);
  }, (options, despite) => ({ retry: request(options, despite) }));
  return isStandalone ? action : { ...action, commands: [{ retry: request({}) }, { retry: request({ downstream: true }) }] };
}

/** The only retry that can be highlighted. It has no options. */
function recommendedRepair(t: NamedNode, question: RetryQuestion, label = question.action): Action {
  return {
    label,
    command: "retry",
    effect: "Retries the failures that keep the run from succeeding",
    isRepair: true,
    run: () => void confirmAndRetry(t, { ...question, options: [] }, () => ({ ...nodeAddress(t), recommended: true })),
  };
}

/** The repair that the engine advises for a part of the shown node, such as a batch of a flow. */
export function repairOfPart({ workflowId = "", node = 0, label = "" }: AdviceStep): Action {
  const question = { title: `${label}?`, action: "Retry", outcome: "The failed jobs are being retried" };
  return recommendedRepair({ workflowId, node, label: "the batch" }, question, label);
}

/** A retry of what the user has named. */
function explicitRetry(t: NamedNode, naming: Naming, question: RetryQuestion): Action {
  const request = (options: Options): RetryRequest => ({
    ...nodeAddress(t),
    downstream: options.downstream ?? false,
    includeOmitted: options.includeOmitted ?? false,
  });
  return {
    ...naming,
    danger: question.danger ?? false,
    commands: [{ retry: request({ includeOmitted: true }) }],
    run: () => void confirmAndRetry(t, { ...question, options: [...(question.options ?? []), includeOmitted] }, request),
  };
}

async function confirmAndRetry(t: NamedNode, question: RetryQuestion, request: (options: Options) => RetryRequest): Promise<void> {
  let shown: string[] = [];
  const plan = async (options: Options, signal: AbortSignal, despite: string[]): Promise<Plan> => {
    const planned = await planOf({ retry: { ...request(options), despite } }, signal, true);
    shown = planned.notes ?? [];
    return planned;
  };
  await confirmAndPerform(
    { ...question, plan, note: true },
    ({ options, despite, note }) => callWithId("WorkflowService/Retry", { ...request(options), despite, note }),
    (response) => {
      const { jobs, duplicate, notes = [] } = response;
      if (!jobs && !duplicate) return { warning: notes.join(" ") || `Nothing of ${t.label} runs again` };
      const unseen = notes.filter((note) => !shown.includes(note)); // an incomplete plan lacks some warnings
      if (unseen.length > 0) toast(unseen.join(" "), "error");
      return repairOutcome(response, question.outcome);
    },
  );
}
