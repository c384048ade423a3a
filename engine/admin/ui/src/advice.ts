// Which action is advised for a node. The table comes from package advice, so the terminal advises the same.
import type { Job } from "./gen/api.ts";
import { ended, type StateName } from "./state.ts";
import { advice } from "./tables.ts";

/** What is known of a node, in the words of the table. */
export type Facts = (string | false | undefined)[];

/** Whether nothing is left to repair: its flow has handled the failure, or somebody has resolved the job or left it out. */
export function isSettled(j: Pick<Job, "handled" | "leftOut" | "resolved">): boolean {
  return Boolean(j.handled || j.leftOut || j.resolved);
}

/** The commands that are advised for a node, the best first. */
export function adviceFor(state: StateName, more: Facts): { command: string; label: string }[] {
  const facts = [state, ended(state) && "ended", ...more];
  const rows = advice.filter((row) => row.when.every((fact) => facts.includes(fact)));
  const end = rows.findIndex((row) => !row.command);
  return (end < 0 ? rows : rows.slice(0, end)).map(({ command = "", label = "" }) => ({ command, label }));
}
