// What an operator can do to a job, a batch or a workflow. Every page offers the
// same, from here; what the caller may not do, or what cannot apply in the
// node's state, is left out.
import { isOperator } from "./access.ts";
import { argsFault, compact, indented } from "./args.ts";
import { confirm, type Options } from "./components/dialog.tsx";
import { toast } from "./components/toast.tsx";
import { capital, plural } from "./format.ts";
import type { CancelResponse, Job } from "./gen/api.ts";
import { isFlow } from "./jobrow.tsx";
import { moveAction } from "./move.ts";
import { extentOf, forceOption, narrowingOf, RERUN_TEXT, rerunOptions } from "./operations.ts";
import { actionWithQuestion, confirmRecipients, nodeAddress, perform, repairOutcome, type Action, type Warning } from "./perform.ts";
import { planOf } from "./plan.ts";
import { downstream, flowRetries, groupRetries, jobRetries, requireOutOfDate, runAnyway } from "./retries.ts";
import { refresh } from "./live.ts";
import { call, callWithId, explain } from "./rpc.ts";
import { go } from "./router.ts";
import { ended, stateName, type StateName } from "./state.ts";
import type { GroupTarget, Target } from "./target.ts";
import { markText } from "./trouble.tsx";

/** Says which node some actions are for, so that their bar can ask the engine for advice. */
function withAdvice(list: Action[], t: Target & Partial<GroupTarget>): Action[] {
  const { mark, markOpen, stuck, resolved, handled } = t.trouble ?? {};
  // The count is rounded, so that an outage does not cause a dry run for each failure.
  const failures = Math.round(4 * Math.log2(1 + (t.failed ?? 0)));
  const situation = [t.state, failures, t.paused, t.isResolved, mark, markOpen, Boolean(stuck), resolved, handled].join();
  const subject = { workflowId: t.workflowId, node: t.node, situation, hasEnded: ended(t.state) };
  return list.map((a) => ({ ...a, subject }));
}

/** Whether a node in this state can be rerun. A skipped one follows the rerun of what comes before it. */
function hasRun(state: StateName): boolean {
  return ended(state) && state !== "skipped";
}

/** Whether a failure is still to be resolved. If the flow has an open mark, resolving that mark covers its failure too. */
function canResolve(t: Pick<Target, "state" | "trouble">): boolean {
  return t.state === "failed" && !t.trouble?.markOpen && !t.trouble?.resolved;
}

/** Whether a job can count as skipped. A producer cannot, because its batch would lack jobs. */
function canSkip(t: Target): boolean {
  return (t.state === "failed" || t.state === "cancelled") && Boolean(t.inGraph) && !t.trouble?.producer;
}

/** Actions on a job. */
export function jobActions(t: Target): Action[] {
  if (!isOperator.value) return [];
  const list: Action[] = [];
  if (t.trouble?.leftOut) return list;
  if (t.state === "failed" || t.state === "cancelled") list.push(...(isFlow(t.kind) ? [...flowRetries(t), startOver(t)] : jobRetries(t)), dismiss(t));
  if (canSkip(t)) list.push(skip(t, "job"));
  if (t.trouble?.obsolete) list.push(runAnyway(t));
  if (t.state === "succeeded" && (t.kind === "heddle.signal" || t.kind === "heddle.approval")) list.push(waitAgain(t));
  if (t.kind === "heddle.signal" && !ended(t.state)) list.push(signal(t), reject(t));
  else if (t.kind === "heddle.approval" && !ended(t.state)) list.push({ label: "Decide", command: "approve", run: () => go("/approvals", { ask: `${t.workflowId}/${t.node}` }) });
  else if (t.kind !== "heddle.ended" && (t.state === "scheduled" || t.state === "retryable" || t.trouble?.stuck)) list.push(runNow(t));
  if (t.inGraph && hasRun(t.state) && !t.trouble?.replaced) list.push(rerun(t));
  if (t.held || canResolve(t)) list.push(giveUp(t));
  list.push(...troubleActions(t));
  if (!ended(t.state) && t.state !== "running" && t.trouble?.queue) list.push(moveAction(t, "job"));
  if (!ended(t.state)) list.push(isFlow(t.kind) ? cancelFlow(t) : cancel(t, "job"));
  return withAdvice(list, t);
}

/** Actions on a flow that was submitted alone. The state is that of its job. */
export function loneFlowActions(t: Omit<Target, "node">): Action[] {
  if (!isOperator.value) return [];
  const [run, job] = [{ ...t, node: 0 }, { ...t, node: 1 }];
  const list: Action[] = [];
  if (t.state === "failed" || t.state === "cancelled") list.push(...flowRetries(run), startOver(run), dismiss(job));
  if (canResolve(t)) list.push(giveUp(job));
  if (t.state === "scheduled" || t.state === "retryable" || t.trouble?.stuck) list.push(runNow(job));
  list.push(...troubleActions(run));
  list.push(...(ended(t.state) ? [remove(run, "flow")] : [t.paused ? resume(run) : pause(run), cancelFlow(run)]));
  return withAdvice(list, run);
}

/** Actions that open the form for a job with the arguments of one that has ended. */
export function formActions(j: Job, inGraph = false): Action[] {
  const [id, state] = [j.id ?? "", stateName(j.state)];
  if (!isOperator.value || !ended(state) || !j.queue || j.leftOut || j.kind === "heddle.submission") return [];
  const list: Action[] = [];
  if (state === "failed" || state === "cancelled") {
    list.push({ label: "Retry with other arguments", effect: isFlow(j.kind) ? "Edits the arguments, and repeats all calls" : "Edits the arguments first", run: () => go("/start", { retry: id }), commands: [{ retryWith: { id, argsJson: "{}", fresh: isFlow(j.kind) } }] });
  }
  // A copy could not read the results of its parents, or the template of its list.
  if (!inGraph && !j.options?.headers?.["heddle-row"]) list.push({ label: isFlow(j.kind) ? "Start a copy" : "Run again", effect: "Submits the same work as a new run", run: () => go("/start", { like: id }) });
  return list;
}

/** Actions on a flow that is stuck on its undo functions, or whose mark is a problem. */
function troubleActions(t: Target): Action[] {
  return [...(t.trouble?.stuck?.waivable ? [waive(t)] : []), ...(t.trouble?.markOpen ? [dismissMark(t)] : [])];
}

function canRetry(t: GroupTarget): boolean {
  return t.cancelled > 0 || t.state === "cancelled" || t.failed > 0 || t.state === "failed";
}

/** Actions on a batch; open: it does not end until sealed. */
export function batchActions(t: GroupTarget): Action[] {
  if (!isOperator.value) return [];
  const list: Action[] = [];
  if (canRetry(t)) list.push(...groupRetries(t));
  else if (t.isObsolete && ended(t.state)) list.push(runAnyway(t));
  if (t.failed > 0 || t.state === "failed") list.push(skip(t, t.isItem ? "item" : "batch"));
  if (t.open && !ended(t.state)) list.push(seal(t));
  if (hasRun(t.state)) list.push(rerun(t));
  if (t.held || (t.state === "failed" && !t.isResolved)) list.push(giveUp(t));
  if (!ended(t.state)) list.push(moveAction(t, "batch"), cancel(t, "batch"));
  return withAdvice(list, t);
}

/** Actions on a workflow. holder is the first of its nodes that is on hold after a failure. */
export function workflowActions(t: Omit<GroupTarget, "node">, holder?: Pick<Target, "node" | "label">): Action[] {
  if (!isOperator.value) return [];
  const root = { ...t, node: 0 };
  const list: Action[] = [];
  if (canRetry(root)) list.push(...groupRetries(root));
  if (t.isStopping) {
    if (t.paused) list.push(resume(root));
    if (!t.isForced) list.push(cancelByForce(root));
  } else if (!ended(t.state)) {
    list.push(t.paused ? resume(root) : pause(root));
    if (t.open) list.push(seal(root));
    if (holder) list.push(giveUp({ ...holder, workflowId: t.workflowId, state: "failed", held: true }));
    list.push(moveAction(root, "workflow"), cancel(root, "workflow"));
  } else {
    list.push(rerun(root));
    if (t.state === "failed" && !t.isResolved) list.push(giveUp(root));
    list.push(remove(root, "workflow"));
  }
  return withAdvice(list, root);
}

const deletionTexts = {
  job: "The job and its history, results and errors are removed permanently.",
  workflow: "The workflow and all its jobs, with their history, results and errors, are removed permanently.",
  flow: "The whole flow is removed permanently: all its runs, with their calls, jobs and messages.",
};

/** Removes an ended workflow, flow or lone job. */
export function remove(t: Target, word: keyof typeof deletionTexts): Action {
  const request = { workflowId: t.workflowId, ...(word === "flow" ? { wholeFlow: true } : {}) };
  const ask = async (): Promise<void> => {
    const { text, typed } = await extentOf("ACTION_DELETE", { filter: { workflowId: t.workflowId }, wholeFlows: word === "flow" });
    const answer = await confirm({
      title: `Delete the ${word} ${t.label}?`,
      text: deletionTexts[word],
      action: word === "flow" ? "Delete the whole flow" : `Delete ${text}`,
      danger: true,
      ...(typed ? { typed } : {}),
      plan: (_, signal) => planOf({ delete: request }, signal),
    });
    if (!answer) return;
    const { runs = 1 } = await call("WorkflowService/Delete", request);
    toast(`Deleted ${t.label}${runs > 1 ? `, with all ${plural(runs, "run")}` : ""}`);
    refresh();
    go(word === "job" ? "/jobs" : "/workflows");
  };
  return { label: "Delete", effect: "Removes it and its history permanently", danger: true, isSecondary: true, commands: [{ delete: request }], run: () => void ask().catch((e: unknown) => toast(explain(e), "error")) };
}

/** Repeats a node with everything inside and after it. The arguments of a job can be changed first. */
function rerun(t: Target): Action {
  const label = t.node === 0 ? "Rerun" : "Rerun from here";
  const oldArgs = t.trouble?.queue ? t.trouble.argsJson : undefined;
  const narrowed = (options: Options) => ({ ...nodeAddress(t), ...narrowingOf(options) });
  return actionWithQuestion({ label, effect: t.node === 0 ? "Repeats all jobs, including those that succeeded" : "Repeats it and everything after it, or only this item" }, {
    title: t.node === 0 ? `Rerun all of ${t.label}?` : `Rerun from ${t.label}?`,
    text: RERUN_TEXT,
    repairs: t.workflowId,
    action: "Rerun",
    note: true,
    danger: true,
    options: t.node === 0 ? [] : rerunOptions,
    ...(oldArgs ? { inputs: [{ name: "args", label: "Arguments", value: indented(oldArgs), isCode: true, required: true, fault: argsFault }] } : {}),
  }, async (a) => {
    const args = compact(a.inputs.args ?? "");
    const isChanged = oldArgs !== undefined && args !== compact(oldArgs);
    const request = { ...narrowed(a.options), note: a.note, ...(isChanged ? { argsJson: args } : {}) };
    if (isChanged && t.trouble?.kind === "smtp" && !await confirmRecipients({ rerun: request })) return "Nothing was changed";
    return repairOutcome(await callWithId("WorkflowService/Rerun", request), "The rerun has started");
  }, (options) => ({ rerun: narrowed(options) }));
}

/** Repeats the out-of-date nodes of a run together. One that is rerun alone may read the stale result of another. */
export function rerunOutOfDate(workflowId: string, [node = 0, ...otherNodes]: number[]): Action {
  const request = { workflowId, node, otherNodes };
  return actionWithQuestion({ label: "Rerun out-of-date jobs", effect: "Repeats them in order, and everything after them" }, {
    title: "Rerun the out-of-date jobs?",
    text: RERUN_TEXT,
    repairs: workflowId,
    action: "Rerun",
    note: true,
    danger: true,
  }, async (a) => {
    await requireOutOfDate(workflowId, [node, ...otherNodes]);
    return repairOutcome(await callWithId("WorkflowService/Rerun", { ...request, note: a.note }), "The rerun has started");
  }, () => ({ rerun: request }));
}

function cancel(t: Target, word: "job" | "batch" | "workflow"): Action {
  const request = (options: Options) => ({ ...nodeAddress(t), force: options.force ?? false });
  return actionWithQuestion({ label: "Cancel", effect: "Stops all unfinished work" }, {
    title: `Cancel the ${word} ${t.label}?`,
    text: word === "job"
      ? "A waiting job is cancelled at once. A running job is asked to stop, and still succeeds if its handler finishes the work."
      : `Waiting jobs of this ${word} are cancelled at once; running ones are asked to stop.`,
    action: `Cancel ${word}`,
    note: true,
    danger: true,
    options: word === "job" ? [] : [forceOption],
  }, async (a) => {
    return describeCancel(t, await call("WorkflowService/Cancel", { ...request(a.options), note: a.note }), false);
  }, (options) => ({ cancel: request(options) }));
}

/** Forces the cancellation of a run that is already stopping. */
function cancelByForce(t: Target): Action {
  const request = { ...nodeAddress(t), force: true };
  return actionWithQuestion({ label: forceOption.action, effect: "Skips the remaining cleanup jobs and undo functions" }, {
    title: `Cancel ${t.label} by force?`,
    text: "The run is already stopping. Its remaining cleanup jobs and undo functions are skipped. It still waits for running jobs to stop.",
    action: forceOption.action,
    note: true,
    danger: true,
  }, async (a) => describeCancel(t, await call("WorkflowService/Cancel", { ...request, note: a.note }), false), () => ({ cancel: request }));
}

/** What a cancel has done, and what is left to do. */
function describeCancel(t: Target, answer: CancelResponse, flow: boolean): string | Warning {
  if (answer.waiting) return { warning: `${t.label} has not ended: ${answer.waiting}` };
  if (answer.stoppingFlows) return `${t.label} is stopping, and will finish after its ${flow ? "undo functions have run" : "flows have run any undo functions"}`;
  if (answer.tooLate) return { warning: `It was too late to cancel ${t.label}: ${answer.tooLate}.` };
  return `Cancelled ${t.label}${answer.runningJobs ? `; ${plural(answer.runningJobs, "running job")} may still succeed` : ""}`;
}

function startOver(t: Target): Action {
  const request = (options: Options, despite: string[]) => ({ ...nodeAddress(t), fresh: true, despite, downstream: options.downstream ?? false });
  return actionWithQuestion({ label: "Start over", effect: "Repeats all its calls, including any payments" }, {
    title: `Start ${t.label} over?`,
    text: "The flow discards its stored results and repeats all calls. Their earlier effects are not undone first.",
    action: "Start over",
    note: true,
    danger: true,
    options: t.node === 0 ? [] : [downstream],
  }, async (a) => {
    return repairOutcome(await callWithId("WorkflowService/Retry", { ...request(a.options, a.despite), note: a.note }), `${t.label} starts from the beginning`);
  }, (options, despite) => ({ retry: request(options, despite) }));
}

function cancelFlow(t: Target): Action {
  const request = (options: Options) => ({ ...nodeAddress(t), force: options.force ?? false });
  const action = actionWithQuestion({ label: "Cancel", effect: "Stops it, and undoes its work" }, {
    title: `Cancel the flow ${t.label}?`,
    text: "Its open calls are cancelled, and a running step finishes. Then the flow undoes its work.",
    action: "Cancel flow",
    note: true,
    danger: true,
    options: [{
      ...forceOption,
      label: "Force: skip its undo functions, so that nothing is undone",
      text: "Its open calls are cancelled, and the flow finishes without compensation. Completed work is not undone.",
    }],
  }, async (a) => {
    const message = describeCancel(t, await call("WorkflowService/Cancel", { ...request(a.options), note: a.note }), true);
    return a.options.force && typeof message === "string" ? `Cancelled ${t.label} by force, without undoing anything` : message;
  }, (options) => ({ cancel: request(options) }));
  // A flow that is stopping can still be forced.
  return { ...action, commands: [{ cancel: request({}) }, { cancel: request({ force: true }) }] };
}

function waive(t: Target): Action {
  const { undosOwed = 0, undosRegistered = 0 } = t.trouble?.stuck ?? {};
  return actionWithQuestion({ label: "Undo what it can", effect: "The flow runs the available undo functions" }, {
    title: `Let ${t.label} continue with the available undo functions?`,
    text: `It has to run ${plural(undosOwed, "undo function")}, but its code now registers ${undosRegistered}. The work covered by the missing functions is not undone, and the flow gets the compensation status "undo skipped".`,
    action: "Undo what it can",
    note: true,
    danger: true,
  }, async (a) => {
    await call("WorkflowService/Dismiss", { ...nodeAddress(t), despite: a.despite, note: a.note });
    return `${t.label} continues with the available undo functions`;
  });
}

function dismissMark(t: Target): Action {
  return actionWithQuestion({ label: "Resolve", command: "dismiss-mark", effect: "Confirms that you undid the remaining work manually" }, {
    title: `Resolve ${t.label}?`,
    text: `${capital(t.trouble?.markReason ?? "")}. Confirm after you have manually undone the flow's remaining work. Its compensation status "${markText(t.trouble?.mark)}" is then no longer listed as a problem, and retention may remove the run. The CLI equivalent is heddle dismiss-mark.`,
    action: "Resolve",
    note: true,
  }, async (a) => {
    await call("WorkflowService/DismissMark", { ...nodeAddress(t), note: a.note });
    return `Resolved ${t.label}`;
  }, () => ({ dismissMark: nodeAddress(t) }));
}

function dismiss(t: Target): Action {
  return actionWithQuestion({ label: "Count as succeeded", effect: "Dependent jobs continue as if it had succeeded" }, {
    title: `Count ${t.label} as succeeded?`,
    text: `It counts as succeeded from now on, and the work that depends on it continues.${canSkip(t) ? " To give up the item instead, choose \"Skip this item\"." : ""}${t.trouble?.markOpen ? " Its compensation status is still listed as a problem." : ""} The CLI equivalent is heddle dismiss.`,
    action: "Count as succeeded",
    note: true,
  }, async (a) => {
    await call("WorkflowService/Dismiss", { ...nodeAddress(t), despite: a.despite, note: a.note });
    return `Counted ${t.label} as succeeded`;
  }, (_, despite) => ({ dismiss: { ...nodeAddress(t), despite } }));
}

/** Gives up a failed job, or the failed jobs of a batch. */
function skip(t: Target, word: "job" | "item" | "batch"): Action {
  const [label, isJob] = [word === "batch" ? "Skip the failed items" : "Skip this item", word === "job"];
  const name = isJob ? t.label : `the failed jobs of ${t.label}`;
  const request = (despite: string[]) => ({ ...nodeAddress(t), skip: true, despite });
  const effect = isJob ? "It counts as skipped, so the jobs that need its success" : "Its failed jobs count as skipped, so the jobs that need their success";
  const action = actionWithQuestion({ label, effect: "Dependent jobs never start, and the run continues" }, {
    title: `Skip ${name}?`,
    text: `${effect} never start, and the rest of the run continues. "Count as succeeded" would run those jobs.`,
    action: label,
    note: true,
  }, async (a) => {
    await call("WorkflowService/Dismiss", { ...request(a.despite), note: a.note });
    return `Skipped ${name}`;
  }, (_, despite) => ({ dismiss: request(despite) }));
  return { ...action, isSecondary: !ended(t.state) };
}

/** Ends a node that waits. What is no JSON is sent as text. */
function signal(t: Target): Action {
  return actionWithQuestion({ label: "Send signal", command: "signal" }, {
    title: `Send ${t.label} its signal?`,
    text: "The workflow continues, and later jobs can read the value.",
    action: "Send",
    field: "Value: JSON or text",
  }, async ({ field }) => {
    const a = await call("WorkflowService/Signal", { ...nodeAddress(t), ...(field ? { valueJson: isJSON(field) ? field : JSON.stringify(field) } : {}) });
    return a.notTaken ? { warning: `${t.label} did not accept the signal: it already has one, or has finished` } : `Sent ${t.label} its signal`;
  });
}

function reject(t: Target): Action {
  return actionWithQuestion({ label: "Reject", effect: "Fails the wait" }, {
    title: `Reject ${t.label}?`,
    text: "The wait fails, and the workflow handles that like any other failure.",
    action: "Reject",
    danger: true,
    field: "Reason",
  }, async ({ field }) => {
    const a = await call("WorkflowService/Signal", { ...nodeAddress(t), reject: field || "rejected" });
    return a.notTaken ? { warning: `${t.label} was not rejected: it already has a signal, or has finished` } : `Rejected ${t.label}`;
  });
}

function waitAgain(t: Target): Action {
  return actionWithQuestion({ label: "Wait again", effect: "Repeats everything that ran after it" }, {
    title: `Let ${t.label} wait again?`,
    text: "The wait discards the signal or answer that it received, and everything that ran after it runs again.",
    action: "Wait again",
    danger: true,
  }, async ({ despite }) => {
    return repairOutcome(await callWithId("WorkflowService/Retry", { ...nodeAddress(t), downstream: true, despite }), `${t.label} is waiting again`);
  });
}

function isJSON(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

function giveUp(t: Target): Action {
  const effect = t.held ? "It stays failed, and dependent jobs are skipped" : "It stays failed, but is removed from the overview";
  return actionWithQuestion({ label: "Resolve", effect, command: "give-up" }, {
    title: `Resolve ${t.label}?`,
    text: `It stays failed, and leaves the overview unless its run is still on hold. Bulk retries skip it.${t.held ? " Jobs that are on hold because of this failure are skipped." : ""} The CLI equivalent is heddle give-up.`,
    action: "Resolve",
    danger: t.held ?? false,
    ...(t.held ? { plan: (_: Options, signal?: AbortSignal) => planOf({ giveUp: nodeAddress(t) }, signal) } : {}),
    note: true,
  }, async (a) => {
    const { notes } = await call("WorkflowService/GiveUp", { ...nodeAddress(t), note: a.note });
    return notes ? { warning: `${t.label}: ${notes.join(" ")}` } : `Resolved ${t.label}`;
  });
}

function seal(t: Target): Action {
  return actionWithQuestion({ label: "Seal", effect: "Lets the batch finish when its members have finished" }, {
    title: `Seal ${t.label}?`,
    text: "Nothing more can be added from outside, and the batch finishes once all its members have finished.",
    action: "Seal",
  }, async () => {
    await call("WorkflowService/Seal", nodeAddress(t));
    return `Sealed ${t.label}`;
  });
}

/** Ends a wait for a time. It asks first unless that only saves the wait for a further attempt. */
export function runNow(t: Target): Action {
  const request = { id: `${t.workflowId}/${t.node}` };
  const isSleep = t.kind === "heddle.sleep";
  const naming = { label: isSleep ? "End the sleep now" : "Run now", command: "trigger", effect: isSleep ? "The work after the sleep starts early" : "Runs ahead of its scheduled time" };
  const send = async (): Promise<string> => {
    await call("JobService/RunNow", request);
    return t.state === "blocked" ? `Any job of ${t.label} that waits for its next attempt is due now. Other waits are not affected.` : `${t.label} is due now`;
  };
  if (t.state !== "scheduled" || t.trouble?.stuck) return { ...naming, commands: [{ runNow: request }], run: () => void perform(send, (text) => text) };
  const title = isSleep ? `End the sleep "${t.label}" now?` : `Run ${t.label} now?`;
  const text = "It is not due yet. You cannot revert this.";
  return actionWithQuestion(naming, { title, text, action: naming.label }, send, () => ({ runNow: request }));
}

function pause(t: Target): Action {
  return {
    label: "Pause",
    effect: "Starts nothing new until you resume it",
    run: () => void perform(() => call("WorkflowService/Pause", { workflowId: t.workflowId }), () => `Paused ${t.label}: nothing new starts, running jobs finish`),
  };
}

function resume(t: Target): Action {
  return {
    label: "Resume",
    command: "resume",
    effect: "Lets its jobs start again",
    run: () => void perform(() => call("WorkflowService/Resume", { workflowId: t.workflowId }), () => `Resumed ${t.label}`),
  };
}
