import type { JSX } from "preact";
import { useKeys } from "../keyboard.ts";
import { number, plural } from "../format.ts";
import { startMove } from "../move.ts";
import { bulkFor, canOmit, isDangerous, startBulk, verb, type Bulk } from "../operations.ts";
import { isOperator } from "../access.ts";
import type { JobFilter, Selection, State } from "../gen/api.ts";
import type { List } from "../page.ts";
import { param } from "../router.ts";
import type { StateName } from "../state.ts";
import type { Ticks } from "../ticks.ts";
import type { Choice } from "./table.tsx";

const UNSUCCESSFUL: State[] = ["STATE_FAILED", "STATE_CANCELLED"];

interface Props {
  ticks: Ticks;
  list: TickableRows;
  /** What "all" would be; undefined while that is not known. */
  filter: JobFilter | undefined;
  /** States of the jobs shown; empty: any. */
  states: readonly StateName[];
}

/** What the bulk bar needs of a list: the ids of the rows that can be ticked, and which of those have left the list. */
export type TickableRows = Pick<List<unknown>, "read" | "next" | "fresh"> & { ids: readonly string[]; gone: ReadonlySet<string> };

/** What the bar needs of a list. */
export function tickableRowsOf<T>(list: List<T>, id: (row: T) => string): TickableRows {
  const rows = list.rows.filter((r) => id(r.row) !== "");
  return { read: list.read, next: list.next, fresh: list.fresh, ids: rows.map((r) => id(r.row)), gone: new Set(rows.filter((r) => r.gone).map((r) => id(r.row))) };
}

/** The ticks as a table shows them. */
export function tickedOf<T>(ticks: Ticks, list: TickableRows): Choice<T> {
  return { ids: ticks.all ? new Set(list.ids) : ticks.ids, set: ticks.set };
}

/** What there is to say of ticked jobs that the page does not show. */
function describeHiddenTicks(ticks: Ticks, list: TickableRows): string {
  if (ticks.all || !list.read.data || list.read.stale) return "";
  const shown = new Set(list.ids.filter((id) => !list.gone.has(id)));
  const n = [...ticks.ids].filter((id) => !shown.has(id)).length;
  if (n === 0) return "";
  const whole = list.next === "" && param("page") === "" && list.fresh === 0;
  return `, ${number(n)} of them ${whole ? "no longer in this list" : "not on this page"}`;
}

/** Cancels or deletes the jobs and the workflows with a tag. No list shows both, so they cannot be ticked together. */
export function TagActions({ tag }: { tag: string }): JSX.Element | null {
  if (!tag || !isOperator.value) return null;
  return (
    <>
      {(["ACTION_CANCEL", "ACTION_DELETE"] as const).map((a) => (
        <button key={a} type="button" class="danger" onClick={() => void startBulk(a, { filter: { tag } })}>{verb(a)} all with this tag</button>
      ))}
    </>
  );
}

/** What can be done to the chosen jobs; stands below the list while there are any. */
export function BulkBar({ ticks, list, filter, states }: Props): JSX.Element | null {
  const { ids, all, clear } = ticks;
  const hasSelection = isOperator.value && (ids.size > 0 || (all && filter !== undefined));
  const toActions = (): void => document.querySelector<HTMLElement>(".bulk .row button")?.focus();
  useKeys(hasSelection ? [{ key: "Escape", label: "Clear the selection", run: clear }, { key: "a", label: "Go to the actions on the selected jobs", run: toActions }] : []);
  if (!hasSelection) return null;
  const selection = !all || !filter ? { ids: [...ids] } : Object.keys(filter).length > 0 ? { filter } : { all: true };
  // One click ticks a whole page, so a repair omits the same jobs from ticked rows as from a search.
  const foundInStates = filter?.states?.length ? filter.states : UNSUCCESSFUL;
  const selectionFor = (a: Bulk): Selection => ("ids" in selection && canOmit(a) ? { ...selection, foundInStates } : selection);
  const start = (a: Bulk): Promise<boolean> => (a === "ACTION_MOVE" ? startMove(selection) : startBulk(a, selectionFor(a)));
  const more = list.next !== "" || param("page") !== "";
  return (
    <div class="bulk" role="region" aria-label="Selected jobs">
      <span class="num">{all ? "All matching jobs are selected" : `${plural(ids.size, "job")} selected${describeHiddenTicks(ticks, list)}`}</span>
      {more && !all && filter ? <button type="button" class="link" onClick={ticks.setAll}>Select all matching jobs</button> : null}
      {all ? <button type="button" class="link" onClick={() => ticks.set(new Set(list.ids))}>Only the {number(list.ids.length)} on this page</button> : null}
      <span class="grow" />
      <kbd title="Press this key to focus the actions">a</kbd>
      <div class="row">
        {bulkFor(states, filter).map((a) => (
          <button
            key={a} type="button" class={isDangerous(a) ? "small danger" : "small"}
            onClick={() => void start(a).then((started) => started && clear())}
          >{verb(a)}</button>
        ))}
        <button type="button" class="small quiet" onClick={clear}>Clear selection</button>
      </div>
    </div>
  );
}
