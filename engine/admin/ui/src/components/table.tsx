import type { ComponentChildren, JSX } from "preact";
import { useRef } from "preact/hooks";
import { useKeys } from "../keyboard.ts";
import { draw, settle, type Drawn, type Shown } from "../page.ts";
import { tickPage } from "../ticks.ts";
import { useHold } from "./hold.ts";

export interface Column<T> {
  head: string;
  cell: (row: T) => ComponentChildren;
  /** "num" for figures, "main" for the cell that leads a row on a narrow screen. */
  class?: string;
}

/** Which rows are chosen. */
export interface Choice<T> {
  ids: ReadonlySet<string>;
  set: (ids: Set<string>) => void;
  /** Rows that can be chosen; all, if it is not given. */
  can?: (row: T) => boolean;
}

interface Props<T> {
  label: string;
  columns: Column<T>[];
  rows: readonly (Shown<T> | T)[];
  id: (row: T) => string;
  /** Where Enter on a row leads. */
  link?: (row: T) => string;
  choice?: Choice<T> | undefined;
  /** The row that the rest of the page is about. */
  now?: (row: T) => boolean;
  /** Rows that come in an order of their own keep their places while a person is about to click one. */
  holds?: boolean;
}

/** Rows as a table; on a narrow screen each row is a block. j and k walk, x chooses, Enter opens. */
export function Table<T>({ label, columns, rows, id, link, choice, now, holds }: Props<T>): JSX.Element {
  const body = useRef<HTMLTableSectionElement>(null);
  const anchor = useRef("");
  const hold = useHold();
  const held = useRef<Drawn<T> | undefined>(undefined);
  const last = useRef<readonly T[]>([]);
  let all = rows.map((r) => (isShown<T>(r) ? r : { row: r as T, gone: false }));
  if (holds && hold.on) {
    const settled = settle(held.current ?? draw(last.current, id), all.map((r) => r.row), false, id);
    held.current = settled.drawn;
    all = settled.rows;
  } else {
    held.current = undefined;
    last.current = all.map((r) => r.row);
  }
  const walk = (by: number): void => {
    const trs = [...(body.current?.querySelectorAll<HTMLElement>("tr") ?? [])];
    if (trs.length === 0) return;
    const at = trs.findIndex((tr) => tr.contains(document.activeElement));
    const next = trs[at < 0 ? (by > 0 ? 0 : trs.length - 1) : Math.min(trs.length - 1, Math.max(0, at + by))]!;
    const target = next.querySelector<HTMLElement>("[data-open]") ?? next.querySelector<HTMLElement>("a, button, input");
    target?.focus();
    next.scrollIntoView({ block: "nearest" });
  };
  useKeys([
    { key: "j", label: "Next row", run: () => walk(1) },
    { key: "k", label: "Previous row", run: () => walk(-1) },
    ...(choice ? [{
      key: "x", label: "Select the row", run: () => {
        const box = document.activeElement?.closest("tr")?.querySelector<HTMLInputElement>("input[type=checkbox]");
        if (!box || !body.current?.contains(box)) return false;
        box.click();
        return undefined;
      },
    }] : []),
  ]);
  const choosable = all.filter((r) => choice?.can?.(r.row) ?? true);
  const choose = (key: string, on: boolean, range: boolean): void => {
    if (!choice) return;
    const ids = new Set(choice.ids);
    const keys = choosable.map((r) => id(r.row));
    const [a, b] = [keys.indexOf(anchor.current), keys.indexOf(key)];
    for (const k of range && a >= 0 ? keys.slice(Math.min(a, b), Math.max(a, b) + 1) : [key]) {
      if (on) ids.add(k);
      else ids.delete(k);
    }
    anchor.current = key;
    choice.set(ids);
  };
  const chosen = all.filter((r) => choice?.ids.has(id(r.row))).length;
  return (
    <div class="table" tabIndex={-1}>
      <table role="table" aria-label={label}>
        <thead role="rowgroup">
          <tr role="row">
            {choice ? (
              <th role="columnheader" class="check">
                <input
                  type="checkbox" aria-label="Select all rows on this page" checked={chosen > 0 && chosen === choosable.length}
                  ref={(el) => { if (el) el.indeterminate = chosen > 0 && chosen < choosable.length; }}
                  onChange={(e) => choice.set(tickPage(choice.ids, choosable.map((r) => id(r.row)), e.currentTarget.checked))}
                />
              </th>
            ) : null}
            {columns.map((c) => <th key={c.head} role="columnheader" scope="col" class={c.class}>{c.head.startsWith("-") ? <span class="hidden">{c.head.slice(1)}</span> : c.head}</th>)}
          </tr>
        </thead>
        <tbody role="rowgroup" ref={body} {...(holds ? hold.events : {})}>
          {all.map(({ row, gone }) => {
            const key = id(row);
            const on = choice?.ids.has(key) ?? false;
            const current = now?.(row) ?? false;
            return (
              <tr
                key={key} role="row" class={`${gone ? "gone" : ""} ${on ? "on" : ""} ${current ? "now" : ""}`} title={gone ? "No longer in this list" : undefined}
                onClick={(e) => { if (link && isPlainClick(e)) e.currentTarget.querySelector<HTMLElement>("[data-open]")?.click(); }}
              >
                {choice ? (
                  <td role="cell" class="check">
                    <input type="checkbox" aria-label={`Select ${key}`} checked={on} disabled={!(choice.can?.(row) ?? true)} onClick={(e) => choose(key, e.currentTarget.checked, e.shiftKey)} />
                  </td>
                ) : null}
                {columns.map((c, i) => (
                  <td key={c.head} role="cell" class={c.class} data-head={c.head.replace(/^-/, "")}>
                    {i === 0 && link ? <a class="open" href={link(row)} data-open="" aria-current={current ? "true" : undefined}>{c.cell(row)}</a> : gone && c.head === "State" ? "changed" : c.cell(row)}
                  </td>
                ))}
              </tr>
            );
          })}
        </tbody>
      </table>
      {all.some((r) => r.gone) ? <p class="pager muted">Grey rows have changed, and are no longer in this list. Open one to see its current state.</p> : null}
    </div>
  );
}

/** A click on the row itself, not on something in it and not the end of marking text. */
function isPlainClick(e: MouseEvent): boolean {
  return e.target instanceof Element && !e.target.closest("a, button, input, label, summary") && !window.getSelection()?.toString();
}

function isShown<T>(r: Shown<T> | T): r is Shown<T> {
  return typeof r === "object" && r !== null && "row" in r && "gone" in r;
}
