// One thing done to many jobs: the engine freezes the selection, works it off in
// chunks and keeps the record.
import { thisInstant } from "./clock.ts";
import { confirm } from "./components/dialog.tsx";
import { toast } from "./components/toast.tsx";
import { plural } from "./format.ts";
import type { Action as Bulk, Operation, Selection } from "./gen/api.ts";
import { refresh } from "./live.ts";
import { href } from "./router.ts";
import { call, explain } from "./rpc.ts";
import { uuidv7 } from "./uuid.ts";
import type { StateName } from "./state.ts";

export type { Bulk };

const words: Record<Bulk, { verb: string; text: string; danger?: boolean; on: readonly StateName[]; nothing?: string }> = {
  ACTION_UNSPECIFIED: { verb: "Do", text: "", on: [] },
  ACTION_RETRY: { verb: "Retry", text: "They run again, and each gets all its attempts back.", on: ["failed", "cancelled"] },
  ACTION_RUN_NOW: { verb: "Run now", text: "Jobs that wait for a set time become due at once.", on: ["scheduled", "retryable"] },
  ACTION_DISMISS: { verb: "Dismiss", text: "They count as succeeded from now on, and their workflows continue.", on: ["failed", "cancelled"] },
  ACTION_DISMISS_MARK: { verb: "Dismiss marks", text: "Their marks are no longer a problem, and retention may remove the runs. The flows keep their outcomes.", nothing: "none has a mark that is a problem", on: ["failed", "cancelled", "succeeded"] },
  ACTION_CANCEL: { verb: "Cancel", text: "Waiting jobs are cancelled at once; running ones are asked to stop. Flows first undo their work.", danger: true, on: ["blocked", "scheduled", "available", "running", "retryable"] },
  ACTION_DELETE: { verb: "Delete", text: "A workflow is removed as a whole, with all its jobs and their history, even if only one of them is selected.", nothing: "their workflows have not ended", danger: true, on: ["succeeded", "failed", "cancelled", "skipped"] },
};

/** Word of an action: "Retry". */
export function verb(a: Bulk | undefined): string {
  return words[a ?? "ACTION_UNSPECIFIED"].verb;
}

/** Actions that can apply to jobs in these states; to all states, if none is given. marks: the list may have flows with marks. */
export function bulkFor(shown: readonly StateName[], marks = false): Bulk[] {
  return (Object.keys(words) as Bulk[]).filter((a) => (marks || a !== "ACTION_DISMISS_MARK") && words[a].on.some((s) => shown.length === 0 || shown.includes(s)));
}

export function isDangerous(a: Bulk): boolean {
  return words[a].danger ?? false;
}

/** To delete more jobs than this, their number has to be typed. */
const MANY = 100;

/** A retry offers to try so many jobs first. */
const FIRST = 10;

/** What an action would change, as the engine counts it. */
export interface Extent {
  jobs: number;
  /** Jobs that a cancel leaves alone without force. */
  spared: number;
  /** "211 jobs"; of a deletion "211 jobs and 1 workflow", since it removes workflows as a whole. */
  text: string;
  /** What has to be typed before so much is deleted. */
  typed?: string;
  /** A sentence and a space if a deletion removes marks that are a problem; otherwise empty. */
  warning: string;
}

/** Counts what an action would change. */
export async function extentOf(action: Bulk, selection: Selection): Promise<Extent> {
  const counted = await call("OperationService/Count", { action, selection });
  const [jobs, workflows] = [Number(counted.jobs ?? 0), Number(counted.workflows ?? 0)];
  const some = (n: number, word: string): string => plural(n, word).replace(" ", counted.more ? "+ " : " ");
  const deletes = action === "ACTION_DELETE";
  return {
    jobs,
    spared: Number(counted.spared ?? 0),
    warning: Number(counted.openMarks ?? 0) > 0 ? `This removes ${plural(Number(counted.openMarks), "flow")} with an open mark, which may have left work behind. ` : "",
    text: some(jobs, action === "ACTION_DISMISS_MARK" ? "flow" : "job") + (deletes && workflows > 0 ? ` and ${some(workflows, "workflow")}` : ""),
    ...(deletes && jobs > MANY ? { typed: String(jobs) } : {}),
  };
}

/** Counts what an action would take on, asks, and starts it. True if it was started. */
export async function startBulk(action: Bulk, selection: Selection): Promise<boolean> {
  const w = words[action];
  const does = action === "ACTION_DISMISS_MARK" ? "Dismiss the marks of" : w.verb;
  try {
    const { jobs, spared, text, typed, warning } = await extentOf(action, selection);
    if (jobs + spared === 0) {
      toast(`There is nothing to ${action === "ACTION_DISMISS_MARK" ? "dismiss" : w.verb.toLowerCase()} among these jobs${w.nothing ? `: ${w.nothing}` : ""}`, "error");
      return false;
    }
    const answer = await confirm({
      title: `${does} ${text}?`,
      text: `${warning}${selection.all ? "No filter is set: these are all jobs. " : ""}${w.text} Jobs that start to match later are not affected. Jobs that are gone, or to which this no longer applies, are passed over.`,
      action: `${does} ${text}`,
      note: true,
      ...(typed ? { typed } : {}),
      ...(w.danger ? { danger: true } : {}),
      options: action === "ACTION_RETRY" ? [
        ...(jobs > FIRST ? [{ name: "first", label: "Ten first, and the rest only if those succeed", or: "downstream" }] : []),
        { name: "downstream", label: "Also rerun everything that already ran after them", or: "first" },
      ]
        : action === "ACTION_CANCEL" ? [{ name: "force", label: spared > 0 ? `Also cancel the cleanup and undo work: ${plural(spared, "job")} more` : "Also cancel nodes marked as cleanup" }] : [],
    });
    if (!answer) return false;
    const id = uuidv7(thisInstant());
    await call("OperationService/Start", {
      id, action, selection, note: answer.note, downstream: answer.options["downstream"] ?? false, force: answer.options["force"] ?? false,
      ...(answer.options["first"] ? { tryFirst: FIRST } : {}),
    });
    toast(`${w.verb}: ${text}${spared > 0 && answer.options["force"] ? ` and ${spared} more` : ""}`, "done", { href: href(`/operations/${id}`), text: "Show progress" });
    refresh();
    return true;
  } catch (e) {
    toast(explain(e), "error");
    return false;
  }
}

/** How far an operation is, in words. */
export function progressOf(o: Operation): "running" | "stopping" | "stopped" | "done" {
  if (o.finishedAt) return o.stopRequested ? "stopped" : "done";
  return o.stopRequested ? "stopping" : "running";
}
