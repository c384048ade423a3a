// What people did to jobs, batches and workflows, in words.
import type { IconName } from "./components/icon.tsx";
import type { Event } from "./gen/api.ts";

interface Deed {
  icon: IconName;
  /** The words that follow "was", such as "retried". */
  done: string;
}

const deeds: Record<string, Deed> = {
  retry: { icon: "recurring", done: "retried" },
  rerun: { icon: "recurring", done: "rerun" },
  "change arguments": { icon: "info", done: "given other arguments" },
  cancel: { icon: "close", done: "cancelled" },
  "force cancel": { icon: "warning", done: "cancelled by force, without cleanup or undo" },
  dismiss: { icon: "check", done: "counted as succeeded" },
  skip: { icon: "right", done: "skipped" },
  move: { icon: "right", done: "moved" },
  marked: { icon: "warning", done: "marked" },
  "dismiss mark": { icon: "check", done: "resolved: its remaining work was undone manually" },
  "waive undo": { icon: "warning", done: "allowed to continue with the available undo functions" },
  "replace answer": { icon: "info", done: "given another result" },
  "drop messages": { icon: "close", done: "cleared of unread messages" },
  "redirect messages": { icon: "right", done: "cleared of unread messages, which were redirected" },
  signal: { icon: "check", done: "sent its signal" },
  "signal not taken": { icon: "info", done: "sent a signal that it did not accept" },
  "signal dropped": { icon: "info", done: "reset, and its stored signal was dropped" },
  reject: { icon: "close", done: "rejected" },
  "leave out": { icon: "close", done: "left out" },
  "leave out later": { icon: "close", done: "given recipients to exclude" },
  "give up": { icon: "close", done: "resolved" },
  pause: { icon: "pause", done: "paused" },
  resume: { icon: "play", done: "resumed" },
  "run now": { icon: "play", done: "started early" },
  append: { icon: "plus", done: "added" },
  seal: { icon: "check", done: "sealed" },
};

/** What somebody did; undefined for what the engine did. */
export function deedOf(e: Event): Deed | undefined {
  return deeds[e.what ?? ""];
}

/** The note somebody left. That of an append is the engine's: how many nodes there were. */
export function noteOf(e: Event): string {
  return e.what === "append" ? "" : e.note ?? "";
}

/** What was done, behind the name of the node it was done to. */
export function wasDone(e: Event, deed: Deed): string {
  const more = e.what === "append" ? Number.parseInt(e.note ?? "", 10) - 1 : 0;
  return more > 0 ? `and ${more} more were ${deed.done}` : `was ${deed.done}`;
}
