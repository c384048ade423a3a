import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import type { Action } from "../actions.ts";
import { useKeys } from "../keyboard.ts";
import { useLoad } from "../load.ts";
import { plansOf } from "../plan.ts";

/** Actions as buttons. "." goes to the first. */
export function ActionBar({ actions, label = "Actions", small }: { actions: Action[]; label?: string; small?: boolean }): JSX.Element | null {
  const bar = useRef<HTMLDivElement>(null);
  useKeys(actions.length > 0 ? [{ key: ".", label: "Actions", run: () => bar.current?.querySelector("button")?.focus() }] : []);
  if (actions.length === 0) return null;
  return (
    <div class="row" role="group" aria-label={label} ref={bar}>
      {actions.map((a) => (
        <button key={a.label} type="button" class={`${small ? "small" : ""} ${a.danger ? "danger" : a.advised ? "primary" : ""}`} onClick={a.run}>{a.label}</button>
      ))}
    </div>
  );
}

/**
 * The actions that the engine would carry out. There are none until it has answered, since a later button would move the
 * others. If it cannot say, all are offered. With planned false, it is not asked.
 */
export function useOffered(actions: Action[], planned: boolean): Action[] {
  const commands = planned ? actions.flatMap((a) => a.commands ?? []) : [];
  const read = useLoad(commands.length > 0 ? JSON.stringify(commands) : "", async (signal) => {
    const plans = await plansOf(commands, signal);
    return new Set(commands.filter((_, i) => !plans[i]?.refused).map((c) => JSON.stringify(c)));
  }, 5000);
  const possible = read.data;
  if (commands.length === 0 || read.error) return actions;
  if (!possible) return [];
  return actions.filter((a) => !a.commands || a.commands.some((c) => possible.has(JSON.stringify(c))));
}
