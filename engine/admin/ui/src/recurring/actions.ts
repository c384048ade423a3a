// What an operator can do to a schedule.
import { isOperator } from "../access.ts";
import { perform, type Action } from "../perform.ts";
import { confirm } from "../components/dialog.tsx";
import { plural } from "../format.ts";
import type { ScheduleView } from "../gen/api.ts";
import { go, href } from "../router.ts";
import { call, callWithId } from "../rpc.ts";

/** Actions on a schedule; backfill asks which past times are to run. */
export function scheduleActions(v: ScheduleView, backfill: () => void): Action[] {
  if (!isOperator.value) return [];
  const name = v.schedule?.name ?? "";
  return [
    { label: "Trigger", run: () => void trigger(name) },
    v.pausedAt ? { label: "Resume", run: () => void resume(name) } : { label: "Pause", run: () => void pause(name) },
    { label: "Edit", effect: "Changes when and what it runs", run: () => go("/recurring/edit", { name }) },
    { label: "Backfill", effect: "Starts past occurrences that did not run", run: backfill },
    { label: "Delete", effect: "Removes the schedule, and keeps its runs", danger: true, run: () => void remove(name, v.owner ?? "") },
  ];
}

/** Asks whether to stop a backfill, and stops it. */
export async function stopBackfill(name: string): Promise<void> {
  const answer = await confirm({ title: `Stop the backfill of ${name}?`, text: "Occurrences that have not started count as missed, so you can backfill them later. Runs that have started continue.", action: "Stop backfill" });
  if (answer) await perform(() => call("ScheduleService/StopBackfill", { name }), ({ times }) => (times ? `Stopped the backfill of ${name}; ${plural(times, "run")} will not start` : { warning: `Nothing was stopped: the backfill of ${name} has no runs left to start` }));
}

async function trigger(name: string): Promise<void> {
  const answer = await confirm({ title: `Trigger ${name}?`, text: "A run starts at once, even if the schedule is paused or an earlier run is still in progress.", action: "Trigger" });
  if (!answer) return;
  await perform(
    () => callWithId("ScheduleService/Trigger", { name }),
    (a) => (a.joined ? `Another run holds the unique key of ${name}, and does this work` : `Started a run of ${name}`),
    (a) => ({ href: href(`/workflows/${a.workflowId}`), text: "Show the run" }),
  );
}

async function pause(name: string): Promise<void> {
  const answer = await confirm({ title: `Pause ${name}?`, text: "Nothing starts until it is resumed, and occurrences during the pause do not count as missed. Runs in progress continue.", action: "Pause", note: true });
  if (answer) await perform(() => call("ScheduleService/Pause", { name, note: answer.note }), () => `Paused ${name}`);
}

async function resume(name: string): Promise<void> {
  const answer = await confirm({
    title: `Resume ${name}?`, text: "The schedule resumes at its next occurrence.", action: "Resume",
    options: [{ name: "catchUp", label: "Also start the latest occurrence that was due during the pause" }],
  });
  if (answer) await perform(() => call("ScheduleService/Resume", { name, catchUp: answer.options["catchUp"] ?? false }), () => `Resumed ${name}`);
}

async function remove(name: string, owner: string): Promise<void> {
  const answer = await confirm({
    title: `Delete ${name}?`, action: "Delete schedule", danger: true,
    text: `The schedule and its occurrence history are removed permanently. Its runs stay. ${owner ? `${owner} creates it again when it next applies its schedules` : "A program that registers the schedule at startup will create it again"}.`,
  });
  if (answer && await perform(() => call("ScheduleService/Delete", { name }), () => `Deleted ${name}`)) go("/recurring");
}
