// The calls of a flow as rows, on a timeline or as a graph.
import type { JSX } from "preact";
import { now } from "../clock.ts";
import { firstLine } from "../components/failure.tsx";
import { escapeDirectionMarks } from "../components/json.tsx";
import { Legend, StackedBar, StateIcon } from "../components/state.tsx";
import { Table, type Column } from "../components/table.tsx";
import { Ago } from "../components/time.tsx";
import { bytes, dateTime, duration, millis, number, plural, unescaped } from "../format.ts";
import type { FlowCall, FlowServiceGetResponse } from "../gen/api.ts";
import { targetHref, TargetLink, targetRun } from "../otherruns.tsx";
import { param, withQuery } from "../router.ts";
import { stateName } from "../state.ts";
import { Graph } from "./graph.tsx";
import { foldName } from "./layout.ts";
import { rowsOf, spanOf, type Row } from "./rows.ts";
import { eventWord, iconOf, isLockCall, lockAnswer, notesOf, stateWord, toleratedIn, typeWord } from "./words.ts";

/** Calls on one page. */
export const CALLS_PER_PAGE = 500;

const viewOptions = [["", "Rows"], ["timeline", "Timeline"], ["graph", "Graph"]] as const;

export function Calls({ flow, chosen, before }: { flow: FlowServiceGetResponse; chosen: FlowCall | undefined; before: number }): JSX.Element {
  const calls = flow.calls ?? [];
  const way = viewOptions.find(([value]) => value === param("as"))?.[0] ?? "";
  return (
    <section class="panel flow-calls" aria-labelledby="calls">
      <header>
        <h2 id="calls">Calls</h2>
        <Pages flow={flow} before={before} />
        <nav class="segments" aria-label="Show the calls as">
          {viewOptions.map(([value, label]) => <a key={value} href={withQuery({ as: value, calls: null })} aria-current={value === way ? "true" : undefined}>{label}</a>)}
        </nav>
      </header>
      {calls.length === 0 ? <p class="body muted">{flow.job?.finishedAt ? "The flow has made no calls." : "The flow has made no calls yet."}</p>
        : way === "graph" ? <Graph key={before} calls={calls} chosen={chosen} follow={!flow.job?.finishedAt} />
        : <Rows calls={calls} chosen={chosen} until={millis(flow.job?.finishedAt) ?? now.value} timeline={way === "timeline"} />}
    </section>
  );
}

function Pages({ flow, before }: { flow: FlowServiceGetResponse; before: number }): JSX.Element {
  const [first, shown, total] = [flow.calls?.[0]?.place ?? 0, flow.calls?.length ?? 0, flow.totalCalls ?? 0];
  const to = (place: number | null): string => withQuery({ before: place, call: null, calls: null });
  return (
    <>
      <span class="muted num">{shown < total ? `${number(first + 1)} to ${number(first + shown)} of ${number(total)}` : number(total)}</span>
      {first > CALLS_PER_PAGE ? <a href={to(CALLS_PER_PAGE)}>First</a> : null}
      {first > 0 ? <a href={to(first)}>Earlier</a> : null}
      {before > 0 && before + CALLS_PER_PAGE < total ? <a href={to(before + CALLS_PER_PAGE)}>Later</a> : null}
      {before > 0 ? <a href={to(null)}>Latest</a> : null}
    </>
  );
}

/** The calls as a table. Those that are open last until the given time. */
function Rows({ calls, chosen, until, timeline }: { calls: FlowCall[]; chosen: FlowCall | undefined; until: number; timeline: boolean }): JSX.Element {
  const [from = 0, to = -1] = param("calls").split("-").map(Number);
  const rows = rowsOf(calls, (c) => c === chosen || ((c.place ?? 0) >= from && (c.place ?? 0) <= to));
  const whole = spanOf(calls, until);
  const columns: Column<Row>[] = [
    { head: "Call", class: "bare whole flow-name", cell: (row) => <Name row={row} /> },
    timeline
      ? { head: "Time", class: "bare whole wide", cell: (row) => <Span row={row} whole={whole} until={until} /> }
      : { head: "Result", class: "bare whole wide", cell: (row) => (row.length > 1 ? <span class="muted">All have succeeded. Select the row to see them.</span> : <Answer c={row[0]!} />) },
    { head: "Took", class: "num fit", cell: (row) => took(row, until) },
  ];
  const link = (row: Row): string => (row.length > 1
    ? withQuery({ calls: `${row[0]!.place ?? 0}-${row.at(-1)!.place}` })
    : withQuery({ call: row[0] === chosen ? null : row[0]!.place ?? 0, sel: null }));
  return (
    <>
      {to >= 0 ? <p class="flow-axis"><a href={withQuery({ calls: null })}>Fold the repeated calls</a></p> : null}
      <Table label="Calls" columns={columns} rows={rows} id={(row) => String(row[0]!.place ?? 0)} link={link} now={(row) => row[0] === chosen} />
      {timeline ? <p class="flow-axis muted num">From {dateTime(whole[0])}, over {duration(whole[1] - whole[0])}</p> : null}
    </>
  );
}

function took(row: Row, until: number): string {
  const [from, to] = spanOf(row, until);
  return row[0]!.type === "CALL_TYPE_SINCE" ? "" : duration(to - from);
}

function Name({ row }: { row: Row }): JSX.Element {
  const c = row[0]!;
  const folded = row.length > 1;
  const name = folded ? foldName(row) : c.name;
  return (
    <span class={c.undo && c.type !== "CALL_TYPE_UNDO" ? "flow-row undoes" : "flow-row"} data-call={name} data-state={stateName(c.state)}>
      <StateIcon state={iconOf(c)} />
      <span>
        <b>{name}</b> <span class="muted nowrap">{folded ? plural(row.length, "call") : c.type === "CALL_TYPE_UNDO" || (isLockCall(c) && name?.startsWith("lock ")) ? "" : typeWord(c)}{c.members && !folded ? ` of ${number(c.members.total ?? 0)}` : ""}</span>
        {folded ? null : notesOf(c).map((n) => <> <span class={n.warn ? "tag warn" : "tag"} title={n.text}>{n.tag}</span></>)}
      </span>
    </span>
  );
}

/** What a call has returned, its error, or what it is waiting for. */
function Answer({ c }: { c: FlowCall }): JSX.Element {
  const result = c.resultJson === "{}" || c.resultJson === "null" ? "" : c.resultJson;
  const open = !c.finishedAt && c.state !== "STATE_CANCELLED";
  if (isLockCall(c) && !c.error) return <span class="muted">{lockAnswer(c) || stateWord(c)}</span>;
  return (
    <>
      {c.members ? <><StackedBar counts={c.members} harmless={toleratedIn(c)} /><Legend counts={c.members} harmless={toleratedIn(c)} /></> : null}
      {c.target ? <div><TargetLink to={c.target} /></div> : null}
      {c.recipient || c.address ? <Receiver c={c} /> : null}
      {c.error ? <span class="error-line mono">{firstLine(c.error)}</span> : null}
      {c.state === "STATE_SUCCEEDED" && result ? <code class="lines">{escapeDirectionMarks(unescaped(result))}</code> : null}
      {c.state === "STATE_SUCCEEDED" && !c.resultJson && c.resultSize ? <span class="muted">{bytes(c.resultSize)}</span> : null}
      {c.winner && c.type === "CALL_TYPE_FIRST" ? <span class="muted">ended by {eventWord(c.winner)}</span> : null}
      {c.winner?.startsWith("time:") && c.type === "CALL_TYPE_RECEIVE" ? <span class="muted">no message in time</span> : null}
      {c.members || c.state === "STATE_SUCCEEDED" || (c.state === "STATE_FAILED" && c.error) ? null : (
        <span class="muted">
          {open && c.events?.length ? `waiting for ${c.events.filter((e) => !e.startsWith("time:")).map(eventWord).join(" or ") || "its time"}` : stateWord(c)}
          {open && c.dueAt ? <>, ends <Ago at={c.dueAt} /></> : null}
        </span>
      )}
    </>
  );
}

/** Whom a message is for, or the run that was detached. It becomes a link with the delivery. */
function Receiver({ c }: { c: FlowCall }): JSX.Element {
  const other = { id: c.address ?? "", unique: c.addressUnique ?? "" };
  return <div>{c.recipient ? "to " : ""}{c.address ? <a href={targetHref(other)}>{c.recipient === "its parent" ? c.recipient : targetRun(other)}</a> : c.recipient}</div>;
}

/** Where a row lies in the time of all calls that are shown. */
function Span({ row, whole, until }: { row: Row; whole: [number, number]; until: number }): JSX.Element {
  const [from, to] = spanOf(row, until);
  const share = (ms: number): string => `${(100 * ms) / Math.max(1, whole[1] - whole[0])}%`;
  const text = `from ${duration(from - whole[0])} to ${duration(to - whole[0])}`;
  return (
    <div class="flow-span" role="img" aria-label={text} title={text}>
      <i data-state={iconOf(row[0]!)} style={{ left: share(from - whole[0]), width: share(to - from) }} />
    </div>
  );
}
