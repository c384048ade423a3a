// One thing done to many jobs: the engine freezes the selection, works it off in
// chunks and keeps the record.
import { confirm, type Option, type Options, type Question } from "./components/dialog.tsx";
import { parseJson } from "./components/json.tsx";
import { amendToast, toast } from "./components/toast.tsx";
import type { ShownPlan } from "./despite.ts";
import { failuresOfTrial } from "./errtext.ts";
import { number, plural } from "./format.ts";
import type { Action as ApiAction, JobFilter, Operation, OperationServiceCountRequest, OperationServiceStartRequest, Plan, Selection } from "./gen/api.ts";
import { refresh } from "./live.ts";
import type { Action } from "./perform.ts";
import { startedNotes } from "./plan.ts";
import { EXPLICIT_RETRY, INCLUDE_OMITTED } from "./retries.ts";
import { href } from "./router.ts";
import { call, callWithId, explain, RpcError } from "./rpc.ts";
import { openStates, type StateName } from "./state.ts";

/** A bulk action as the user sees it. In the API, a skip is a dismissal with an option. */
export type Bulk = ApiAction | "SKIP";

function apiActionOf(a: Bulk): Pick<Operation, "action" | "skip"> {
  return a === "SKIP" ? { action: "ACTION_DISMISS", skip: true } : { action: a };
}

/** The action that an operation carries out. */
export function bulkOf(o: Operation): Bulk {
  return o.skip ? "SKIP" : o.action ?? "ACTION_UNSPECIFIED";
}

interface Words {
  verb: string;
  /** What stands before the number in a question, if that is not the verb. */
  does?: string;
  /** What stands behind the number. */
  after?: string;
  text: string;
  /** The text if all that is selected are flows. */
  ofFlows?: string;
  danger?: boolean;
  /** It applies only to flows. */
  flows?: boolean;
  /** It is not offered for a list of flows. */
  notFlows?: boolean;
  on: readonly StateName[];
  /** Why it would change none of the jobs. */
  nothing?: string;
}

/** The option that forces a cancel, wherever more than one flow may be affected. */
export const forceOption = {
  name: "force",
  label: "Force: skip cleanup jobs and undo functions",
  text: "Waiting jobs are cancelled at once; running ones are asked to stop. Nothing is undone or cleaned up.",
  action: "Cancel by force",
};

export const RERUN_TEXT = "The jobs run from the start, with new idempotency keys.";

/** The options that narrow a rerun. */
export const rerunOptions: Option[] = [
  { name: "only", label: "Only this item: repeat nothing outside its batch" },
  { name: "unstarted", label: "Omit jobs whose dependents have started" },
];

/** The fields of a request for those options. Unset ones are omitted, because an older leader rejects unknown fields in JSON. */
export function narrowingOf({ only, unstarted }: Options): Pick<Counted, "only" | "unstarted"> {
  return { ...(only ? { only } : {}), ...(unstarted ? { unstarted } : {}) };
}

const words: Record<Bulk, Words> = {
  ACTION_UNSPECIFIED: { verb: "Do", text: "", on: [] },
  ACTION_POST: { verb: "Post", does: "Post a message to", flows: true, text: "Each flow gets the message once.", nothing: "none is an open flow", on: openStates },
  ACTION_RETRY: { verb: "Retry", text: "They run again with their attempts reset.", ofFlows: "Each flow continues from where it stopped.", on: ["failed", "cancelled"] },
  ACTION_RUN_NOW: { verb: "Run now", does: "Run", after: " now", text: "Scheduled jobs become due immediately. Selected sleep nodes in graphs finish, so the work after them starts early.", ofFlows: "A flow is woken, and the failing jobs inside it are tried again at once. No sleep is cut short.", on: ["scheduled", "retryable"] },
  ACTION_RETRY_FROM: {
    verb: "Run again from a call", flows: true, danger: true, on: [...openStates, "succeeded", "failed", "cancelled"],
    text: "Each flow discards the results of its last call with that name and of all later calls, and repeats them. Their earlier effects are not undone.",
  },
  ACTION_DISMISS: { verb: "Count as succeeded", does: "Count", after: " as succeeded", text: "They count as succeeded from now on, so the jobs that depend on them run. To give up their items instead, choose \"Skip these items\".", ofFlows: "They count as succeeded from now on, and the work that depends on them continues. They do not run again, and compensated work is not restored.", on: ["failed", "cancelled"] },
  SKIP: { verb: "Skip these items", does: "Skip", notFlows: true, text: "They count as skipped, so the jobs that need their success never start, and their workflows continue without them. \"Count as succeeded\" would run those jobs.", on: ["failed", "cancelled"] },
  ACTION_GIVE_UP: {
    verb: "Resolve", danger: true, on: ["failed"],
    text: "They stay failed, but are removed from the overview. Bulk retries skip them. If they are the last unresolved failures that hold a run, the dependent jobs are skipped permanently, and the failure branches start. Incomplete compensation is still listed as a problem.",
  },
  ACTION_MOVE: { verb: "Move", text: "", on: ["blocked", "scheduled", "available", "retryable"] },
  ACTION_RERUN: { verb: "Rerun", notFlows: true, danger: true, text: `${RERUN_TEXT} The work after them runs again too.`, on: ["succeeded", "failed", "cancelled"] },
  ACTION_DISMISS_MARK: { verb: "Resolve", flows: true, text: "Confirm after you have manually undone the remaining work of these flows. Their compensation statuses are then no longer listed as problems, and retention may remove the runs. The flows keep their outcomes.", nothing: "none has an unresolved compensation problem", on: ["failed", "cancelled", "succeeded"] },
  ACTION_CANCEL: { verb: "Cancel", text: "Waiting jobs are cancelled at once; running ones are asked to stop. Flows first undo their work.", ofFlows: "Their open calls are cancelled. Then each undoes its work.", danger: true, on: ["blocked", "scheduled", "available", "running", "retryable"] },
  ACTION_DELETE: { verb: "Delete", text: "A workflow is removed as a whole, with all its jobs and their history, even if only one of them is selected.", nothing: "their workflows have not finished", danger: true, on: ["succeeded", "failed", "cancelled", "skipped"] },
};

const compensationWords: Words = { ...words.ACTION_RETRY, does: "Retry the compensation of", ofFlows: "Each flow continues its compensation. The original work is not retried." };

/** Word of an action: "Retry". */
export function verb(a: Bulk): string {
  return words[a].verb;
}

/** Actions that can apply to jobs in these states; to all states, if none is given. filter is that of their list. */
export function bulkFor(shown: readonly StateName[], filter: JobFilter | undefined): Bulk[] {
  const flows = findsFlows(filter);
  const otherResolve = filter?.mark || filter?.markOpen ? "ACTION_GIVE_UP" : "ACTION_DISMISS_MARK"; // both have the same label
  return (Object.keys(words) as Bulk[]).filter((a) => a !== otherResolve && !words[a][flows ? "notFlows" : "flows"] && [...words[a].on, ...(flows && a === "ACTION_RUN_NOW" ? openStates : [])].some((s) => shown.length === 0 || shown.includes(s)));
}

/** Whether all that a filter finds are flows. */
function findsFlows(f: JobFilter | undefined): boolean {
  const standing = f?.at ?? f?.waitingFor ?? f?.undoing ?? f?.standingFrom ?? f?.standingTo;
  return standing !== undefined || Boolean(f?.mark || f?.markOpen || f?.stuck || f?.mailboxFilling || f?.kind?.startsWith("flow:"));
}

export function isDangerous(a: Bulk): boolean {
  return words[a].danger ?? false;
}

/** Whether the engine omits dangerous jobs from an action, unless the request has include_omitted. */
export function canOmit(a: Bulk): boolean {
  return a === "ACTION_RETRY" || a === "ACTION_DISMISS";
}

/** To delete more jobs than this, their number has to be typed. */
const MAX_UNTYPED_DELETIONS = 100;

/** A retry offers to try so many jobs first. */
const JOBS_TRIED_FIRST = 10;

/** What an action would change, as the engine counts it. */
export interface Extent {
  jobs: number;
  /** Workflows that it takes because of their own tag or tenant. */
  tagged: number;
  /** Jobs that a cancel leaves alone without force. */
  spared: number;
  /** Emails that a retry would send although they may have been delivered. */
  inDoubt: number;
  /** Runs that a repair would refuse, and the further names for despite with which it would accept some of them. */
  refusedRuns: number;
  despite: string[];
  /** Whether the counts are lower bounds. */
  more: boolean;
  /** "211 jobs"; of a deletion "211 jobs and 1 workflow", since it removes workflows as a whole. */
  text: string;
  /** What has to be typed before so much is deleted. */
  typed?: string;
  /** A sentence and a space if a deletion removes marks that are a problem; otherwise empty. */
  warning: string;
  /** Whether no connected worker would run the moved jobs. */
  lacksWorker: boolean;
  /** What else the engine has to say. */
  notes: string[];
  /** The short form of the notes of a retry. */
  summary: Plan["summary"];
}

/** The options of an action that change its count. */
type Counted = Pick<OperationServiceCountRequest, "force" | "downstream" | "fromCall" | "recommended" | "includeOmitted" | "despite" | "only" | "unstarted" | "move">;

/** "3 jobs", or "3+ jobs" for a lower bound. */
export function amountOf(n: number, word: string, isLowerBound = false): string {
  return plural(n, word).replace(" ", isLowerBound ? "+ " : " ");
}

/** Counts what an action would change. */
export async function extentOf(action: Bulk, selection: Selection, how: Counted = {}, signal?: AbortSignal): Promise<Extent> {
  const counted = await call("OperationService/Count", { ...apiActionOf(action), selection, ...how }, signal);
  const [jobs, workflows] = [Number(counted.jobs ?? 0), Number(counted.workflows ?? 0)];
  const countText = (n: number, word: string): string => amountOf(n, word, counted.more);
  const deletes = action === "ACTION_DELETE";
  const tagged = Number(counted.taggedWorkflows ?? 0);
  const isNarrowed = Object.entries(selection.filter ?? {}).some(([field, value]) => value && !["tag", "tenant", "states"].includes(field));
  const part = (deletes || action === "ACTION_CANCEL") && !isNarrowed ? "" : "jobs in ";
  return {
    jobs,
    tagged,
    notes: [
      ...(tagged > 0 ? [`This includes ${part}${countText(tagged, "workflow")} with that ${selection.filter?.tag ? "tag" : "tenant"}.`] : []),
      ...(counted.notes ?? []),
      ...startedNotes(counted.startedRuns),
    ],
    summary: counted.summary,
    inDoubt: Number(counted.inDoubt ?? 0),
    refusedRuns: Number(counted.refusedRuns ?? 0),
    despite: counted.despite ?? [],
    more: counted.more ?? false,
    lacksWorker: Boolean(counted.noWorker),
    spared: Number(counted.spared ?? 0),
    warning: Number(counted.openMarks ?? 0) > 0 ? `This removes ${plural(Number(counted.openMarks), "flow")} whose work might still need to be undone. ` : "",
    text: countText(jobs, words[action].flows || findsFlows(selection.filter) ? "flow" : "job") + (deletes && workflows > 0 ? ` and ${countText(workflows, "workflow")}` : ""),
    ...(deletes && jobs > MAX_UNTYPED_DELETIONS ? { typed: String(jobs) } : {}),
  };
}

/** Like extentOf, as if the user had accepted all work that has started after the failures. */
export async function extentDespiteAll(action: Bulk, selection: Selection, how: Counted, signal: AbortSignal): Promise<Extent> {
  const extent = await extentOf(action, selection, how, signal);
  return extent.despite.length > 0 ? extentOf(action, selection, { ...how, despite: extent.despite }, signal) : extent;
}

export interface BulkSettings {
  /** The signals that the flows wait for. */
  signals?: string[] | undefined;
  /** The call from which flows restart. Without it, the user is asked. */
  call?: string | undefined;
  /** A retry takes only the jobs that are part of their run's recommended repair. */
  recommended?: boolean;
  /** The operation that this one repeats. Its choices are kept. */
  repeats?: Pick<Operation, "despite" | "includeOmitted">;
}

/** Retries all jobs of a cause, including those that the recommended repair would omit. */
export function explicitBulkRetry(filter: JobFilter): Action {
  return { label: EXPLICIT_RETRY, effect: "Includes what the recommended repair omits, such as tolerated failures", run: () => void startBulk("ACTION_RETRY", { filter }) };
}

/** Counts what an action would take on, asks, and starts it. True if it was started. */
export async function startBulk(action: Bulk, chosen: Selection, settings: BulkSettings = {}): Promise<boolean> {
  const { recommended, repeats } = settings;
  const w = action === "ACTION_RETRY" && chosen.filter?.mark === "MARK_UNDO_FAILED" ? compensationWords : words[action];
  try {
    const deletes = action === "ACTION_DELETE";
    const selection = deletes ? { ...chosen, wholeFlows: true } : { ...chosen };
    if (chosen.filter?.tag && (deletes || action === "ACTION_CANCEL")) selection.taggedWorkflows = true;
    const fromCall = action === "ACTION_RETRY_FROM" ? settings.call || (await askForCall(selection.filter?.at)) : undefined;
    if (fromCall === "") return false;
    const isRepair = canOmit(action) || action === "SKIP" || action === "ACTION_RERUN" || fromCall !== undefined;
    const how = (options: Options, despite: string[]): Counted => ({
      ...(fromCall ? { fromCall } : {}), recommended: recommended ?? false, despite,
      includeOmitted: options.includeOmitted ?? repeats?.includeOmitted ?? false, downstream: options.downstream ?? false, force: options.force ?? false,
      ...narrowingOf(options),
    });
    const count = cachedExtents(action, selection);
    const extent = await count(how({}, repeats?.despite ?? []));
    const { jobs, tagged, spared, refusedRuns, text, typed, warning, notes } = extent;
    const hasOmittedJobs = async (): Promise<boolean> => {
      if (!canOmit(action) || recommended) return false;
      const withOmitted = await count(how({ includeOmitted: true }, []));
      return withOmitted.jobs + withOmitted.refusedRuns > 0;
    };
    if (jobs + tagged + spared + refusedRuns === 0 && !(await hasOmittedJobs())) {
      const why = notes.join(" ") || w.nothing;
      toast(`There is nothing to ${w.flows ? "do" : action === "SKIP" ? "skip" : w.verb.toLowerCase()} among these jobs${why ? `: ${why}` : ""}`, "error");
      return false;
    }
    const flows = w.flows || findsFlows(selection.filter);
    const wording = (amount: string): Pick<Question, "title" | "action"> => {
      const title = fromCall ? `Run ${amount} again from "${fromCall}"` : `${w.does ?? w.verb} ${amount}${w.after ?? ""}`;
      return { title: `${title}?`, action: fromCall ? "Run again" : title };
    };
    const withScope = (effect: string): string => `${warning}${scopeText(selection)}${effect}`;
    const answer = await confirm({
      ...wording(text),
      ...(isRepair ? { wording: (plan: Plan) => wording(amountOf(Number(plan.jobs), flows ? "flow" : "job", plan.more)) } : {}),
      text: withScope((flows && w.ofFlows) || w.text + (deletes ? " Deleting a flow's last run also deletes its earlier runs." : "")),
      note: true,
      ...(typed ? { typed } : {}),
      ...(w.danger ? { danger: true } : {}),
      ...(action === "ACTION_POST" ? { inputs: messageInputs(settings.signals ?? []) } : {}),
      options: optionsOf(action, extent, withScope).filter((o) => !recommended || o.name === "first"),
      despite: repeats?.despite ?? [],
      isNameTicked: (name) => !repeats || (repeats.despite ?? []).includes(name),
      plan: async (options, signal, despite) => planOfExtent(await count(how(options, despite), signal)),
    });
    if (!answer) return false;
    const id = await startOperation({
      ...apiActionOf(action), selection, note: answer.note, ...how(answer.options, answer.despite),
      ...(answer.options.first ? { tryFirst: JOBS_TRIED_FIRST } : {}),
      ...(answer.inputs.signal ? { signal: answer.inputs.signal, valueJson: answer.inputs.value ?? "" } : {}),
    });
    const confirmed = isRepair ? await count(how(answer.options, answer.despite)).catch(() => extent) : extent;
    const pause = confirmed.summary?.risks?.find((risk) => risk.includes("in a paused run"));
    void tellOutcome(id, `${w.verb}: ${confirmed.text}${spared > 0 && answer.options.force ? ` and ${spared} more` : ""}${pause ? `. This ${pause}` : ""}`);
    return true;
  } catch (e) {
    toast(explain(e), "error");
    return false;
  }
}

/** Starts an operation, and returns its ID. */
export async function startOperation(request: OperationServiceStartRequest): Promise<string> {
  const { operation } = await callWithId("OperationService/Start", request);
  refresh();
  return operation?.id ?? "";
}

/** A sentence and a space if a selection has all jobs; otherwise empty. */
export function scopeText(selection: Selection): string {
  return selection.all ? "No filter is set: these are all jobs. " : "";
}

/** Returns an extentOf that counts only once for the same options, because a large count is slow. */
function cachedExtents(action: Bulk, selection: Selection): (how: Counted, signal?: AbortSignal) => Promise<Extent> {
  const known = new Map<string, Extent>();
  return async (how, signal) => {
    const key = JSON.stringify(how);
    const extent = known.get(key) ?? (await extentOf(action, selection, how, signal));
    known.set(key, extent);
    return extent;
  };
}

function planOfExtent({ jobs, more, tagged, spared, inDoubt, refusedRuns, despite, notes, summary }: Extent): ShownPlan {
  return {
    jobs: String(jobs), more, refusedRuns, despite, notes,
    ...(summary ? { summary } : {}),
    ...(inDoubt > 0 ? { inDoubt: String(inDoubt) } : {}),
    ...(jobs + tagged + spared === 0 ? { refused: "no jobs are left with these options" } : {}),
  };
}

/** Asks from which call flows are to run again. An empty name means that the person has gone back. */
async function askForCall(likely: string | undefined): Promise<string> {
  const answer = await confirm({
    title: "Run again from which call?",
    action: "Continue",
    inputs: [{ name: "call", label: "Name of the call, without its number", value: likely ?? "", required: true }],
  });
  return answer?.inputs.call ?? "";
}

function messageInputs(signals: string[]): NonNullable<Question["inputs"]> {
  return [
    { name: "signal", label: "Name of the message", value: signals.length === 1 ? signals[0]! : "", required: true, offers: signals },
    { name: "value", label: "Value as JSON (optional)", fault: (text) => (text && !parseJson(text) ? "This is not JSON; put text in double quotes" : undefined) },
  ];
}

function optionsOf(action: Bulk, { jobs, spared, refusedRuns }: Extent, withScope: (effect: string) => string): Option[] {
  if (action === "ACTION_CANCEL") return [{ ...forceOption, text: withScope(forceOption.text), label: forceOption.label + (spared > 0 ? ` (${plural(spared, "job")} more)` : "") }];
  if (action === "ACTION_DISMISS") return [{ name: "includeOmitted", label: "Include producers, although their batches then lack jobs" }];
  if (action === "ACTION_RERUN") return rerunOptions.map((o) => (o.name === "only" ? { ...o, label: "Only these items: repeat nothing outside their batches", text: withScope(RERUN_TEXT) } : o));
  if (action !== "ACTION_RETRY") return [];
  return [
    ...(jobs + refusedRuns > JOBS_TRIED_FIRST ? [{ name: "first", label: "Retry ten first, and the rest only if those succeed", or: "downstream" }] : []),
    { name: "downstream", label: "Also reset downstream jobs that already ran", or: "first" },
    { name: "includeOmitted", label: INCLUDE_OMITTED },
  ];
}

/** A new operation is polled every 400 milliseconds at first, and then less and less often. */
const [FIRST_POLL_MS, LAST_POLL_MS] = [400, 5000];

/** Says that an operation is under way, and then what it has done. */
export async function tellOutcome(id: string, asked: string): Promise<void> {
  const link = { href: href(`/operations/${id}`), text: "Show progress" };
  toast(`${asked}. The operation is in progress.`, "done", link);
  for (let pauseMs = FIRST_POLL_MS; ; pauseMs = Math.min(pauseMs * 1.1, LAST_POLL_MS)) {
    await new Promise((next) => window.setTimeout(next, pauseMs));
    let o: Operation;
    try {
      o = (await call("OperationService/Get", { id })).operation ?? {};
    } catch (e) {
      if (e instanceof RpcError && (e.code === "offline" || e.code === "unavailable")) continue;
      return;
    }
    if (!o.finishedAt) continue;
    const { text, isComplete } = outcomeOf(o);
    amendToast(link, `${asked}. ${text}`, isComplete ? "done" : "error");
    return refresh();
  }
}

/** How many jobs an operation has not reached. */
export function jobsLeftBy(o: Operation): number {
  return o.finishedAt && !o.stopRequested ? 0 : Math.max(0, Number(o.total ?? 0) - Number(o.done ?? 0));
}

/** What a finished operation has done, and whether that is what was asked for. */
export function outcomeOf(o: Operation): { text: string; isComplete: boolean } {
  const [left, failedAgain] = [`${number(jobsLeftBy(o))}${o.more ? "+" : ""}`, failuresOfTrial(o.error)];
  if (failedAgain > 0) return { text: `${failedAgain} of the first ${o.tried?.length} failed again, so the other ${left} were not retried.`, isComplete: false };
  const rest = [[o.passedOver, "skipped"], [o.failed, "failed"]].filter(([n]) => Number(n ?? 0) > 0).map(([n, word]) => `, ${number(n)} ${word}`).join("");
  const refused = o.refusedRuns ? ` ${plural(Number(o.refusedRuns), "run")} could not be repaired.` : "";
  const stopped = jobsLeftBy(o) > 0 ? ` It was stopped before the other ${left}.` : "";
  return { text: `${number(o.changed ?? 0)} changed${rest}.${refused}${stopped}`, isComplete: Boolean(o.changed) && !o.failed && !refused && !stopped && !o.skipped };
}

/** How far an operation is, in words. */
export function progressOf(o: Operation): "running" | "stopping" | "stopped" | "done" {
  if (o.finishedAt) return o.stopRequested ? "stopped" : "done";
  return o.stopRequested ? "stopping" : "running";
}
