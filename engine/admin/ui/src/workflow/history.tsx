// The recent runs of a workflow's name or of a schedule as a grid: a column for each run, a row for each card.
import type { JSX } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { Failure, Notice } from "../components/notice.tsx";
import { LongName } from "../components/longname.tsx";
import { StateIcon } from "../components/state.tsx";
import { clock, dateTime, day, duration, millis, number, plural, short } from "../format.ts";
import { useSubject } from "../frame.tsx";
import { useLoad } from "../load.ts";
import { href } from "../router.ts";
import { call, RpcError } from "../rpc.ts";
import { ended, stateName, wordOf, type StateName } from "../state.ts";
import { CARD_OPTIONS } from "../plan.ts";
import { withoutShared } from "./names.ts";
import { cellsOf, cellsOfCalls, changeOf, needsRetries, rowsOfRuns, stateOfCell, durationOfCell, summaryOfRun, type Cell, type Change, type Result } from "./runs.ts";
import { isHarmless } from "./status.ts";

const MAX_RUNS = 20;
const MAX_CALLS = 400;
/** With more rows than this, those that have changed are also named above the grid. */
const ROWS_ON_ONE_SCREEN = 10;
/** An open run is read again only after so many times as long as its reading took. */
const REREAD_DELAY_FACTOR = 30;

type Source = { name: string } | { schedule: string };

interface Run {
  id: string;
  at: number;
  state: StateName;
  isOnHold?: boolean | undefined;
  /** It changes when the run is retried. */
  version: string;
  /** These are set once the run has been read. */
  cells?: Cell[];
  took?: number | undefined;
  /** From when on it is read again. */
  rereadAt?: number;
  isUnreadable?: boolean;
  /** Its duration is the sum of its parts before and after a repair. */
  isInParts?: boolean;
}

export function ScheduleHistory({ schedule }: { schedule: string }): JSX.Element {
  useSubject(`History of ${schedule}`);
  return (
    <div class="wf-page">
      <nav aria-label="Breadcrumbs">
        <ol class="crumbs"><li><a href={href("/recurring")}>Schedules</a></li><li><a href={href("/recurring/schedule", { name: schedule })}>{schedule}</a></li><li>History</li></ol>
      </nav>
      <h1 class="clip">History of {schedule}</h1>
      <History of={{ schedule }} />
    </div>
  );
}

/** The run current is marked. */
export function History({ of, current }: { of: Source; current?: string }): JSX.Element {
  const known = useRef(new Map<string, Run>());
  const read = useLoad<Run[]>(`history ${JSON.stringify(of)}`, (signal, show) => readRuns(of, known.current, signal, show), 15_000);
  const runs = read.stale ? undefined : read.data;
  return (
    <div class="wf-view">
      {read.error ? <Failure error={read.error} retry={read.reload} /> : null}
      {runs?.length ? <Grid runs={runs} current={current} />
        : runs ? <Notice>There is no run to show: none has started yet, or they are no longer kept.</Notice>
        : read.error ? null : <p class="loading" role="status">Loading…</p>}
    </div>
  );
}

/** The last runs, the newest first. */
async function listRuns(of: Source, signal: AbortSignal): Promise<Run[]> {
  if ("name" in of) {
    const { workflows = [] } = await call("WorkflowService/List", { name: of.name, pageSize: MAX_RUNS, wholeFlows: true }, signal);
    return workflows.map((w) => ({ id: w.id ?? "", at: millis(w.fireTime ?? w.createdAt) ?? 0, state: stateName(w.state), isOnHold: w.onHold, version: `${w.state} ${w.onHold} ${w.finishedAt}` }))
      .sort((a, b) => b.at - a.at); // a backfill starts its runs late
  }
  const { fires = [] } = await call("ScheduleService/Runs", { name: of.schedule, fates: ["FATE_STARTED"], pageSize: MAX_RUNS }, signal);
  return fires.filter((f) => f.workflowId && f.state).map((f) => ({ id: f.workflowId!, at: millis(f.at) ?? 0, state: stateName(f.state), isOnHold: f.onHold, version: `${f.state} ${f.onHold}` }));
}

/**
 * Reads the runs one after the other, which spares the engine if they are large. One that has ended is read only once.
 * If a run cannot be read, the others are shown before its error is thrown.
 */
async function readRuns(of: Source, known: Map<string, Run>, signal: AbortSignal, show: (soFar: Run[]) => void): Promise<Run[]> {
  const listed = await listRuns(of, signal);
  for (const id of known.keys()) if (!listed.some((run) => run.id === id)) known.delete(id);
  const soFar = (): Run[] => listed.map((run) => known.get(run.id) ?? run).reverse();
  const errors: unknown[] = [];
  for (const run of listed) {
    const before = known.get(run.id);
    if (before?.version === run.version && performance.now() < (before.rereadAt ?? 0)) continue;
    show(soFar());
    try {
      known.set(run.id, await readRun(run, signal));
    } catch (e) {
      if (signal.aborted) throw e;
      // The run may have been deleted since, or be out of the caller's reach.
      const isGone = e instanceof RpcError && (e.code === "not_found" || e.code === "permission_denied");
      if (!isGone) errors.push(e);
      known.set(run.id, { ...run, cells: [], isUnreadable: true, rereadAt: isGone ? Infinity : 0 });
    }
  }
  if (errors.length === 0) return soFar();
  show(soFar());
  throw errors[0];
}

async function readRun(run: Run, signal: AbortSignal): Promise<Run> {
  const began = performance.now();
  const request = { workflowId: run.id, ...CARD_OPTIONS };
  const [graph, timeline] = await Promise.all([call("WorkflowService/Graph", request, signal), call("WorkflowService/Timeline", { ...request, buckets: 10, withRunTimes: true }, signal)]);
  const isFlow = graph.cards?.length === 1 && graph.cards[0]!.node === 1 && graph.cards[0]!.kind?.startsWith("flow:");
  const calls = isFlow ? (await call("FlowService/Get", { id: `${run.id}/1`, maxCalls: MAX_CALLS, maxMessages: 1 }, signal)).calls : undefined;
  const cells = cellsOf(graph, timeline, run.state);
  const rereadAt = ended(run.state) ? Infinity : began + REREAD_DELAY_FACTOR * (performance.now() - began);
  return { ...run, ...summaryOfRun(run.state, cells, timeline), cells: calls ? cellsOfCalls(calls) : cells, rereadAt, isInParts: (millis(timeline.lastRepair?.at) ?? 0) > (millis(timeline.current?.startedAt) ?? 0) };
}

/** What the grid shows of a card, or of a whole run, in one run. */
interface Mark extends Result {
  /** How many of its failures are tolerated. */
  tolerated?: number;
  /** None of its failures is red. */
  isHarmless?: boolean;
  /** How many attempts have failed and were repeated. */
  retries?: number;
  /** The same in words. */
  text: string;
  sel?: string | null;
}

function markOf(cell: Cell | undefined, run: Run): Mark {
  if (!cell) return { state: undefined, took: undefined, text: run.isUnreadable ? "could not be read" : run.cells ? "not in this run" : "loading" };
  const { counts } = cell.status;
  const state = stateOfCell(cell);
  const took = durationOfCell(cell);
  const [retries, tolerated] = [cell.retries ?? 0, state === "succeeded" || (state !== "failed" && cell.status.tolerated) ? cell.status.toleratedJobs ?? counts.failed : 0];
  const outcome = tolerated > 0 ? `${wordOf(state)} with ${plural(tolerated, "tolerated failure")}`
    : counts.total > 1 && counts.failed > 0 ? `${number(counts.failed)} of ${number(counts.total)} failed` : wordOf(state);
  return { state, took, retries, tolerated, isHarmless: isHarmless(cell.status), needsRetries: needsRetries(cell), includesRetries: needsRetries(cell) && cell.runTime === undefined, text: textOf(outcome, took, retries), sel: cell.sel };
}

/** The mark of a whole run. Its time is that of its current execution. */
function markOfRun({ state, isOnHold, took, isInParts, cells = [] }: Run): Mark {
  const retries = cells.reduce((sum, cell) => sum + (cell.retries ?? 0), 0);
  return { state: isOnHold ? "failed" : state, took, includesRetries: isInParts || cells.some(needsRetries), text: textOf(isOnHold ? "on hold" : wordOf(state), took, retries) };
}

function textOf(outcome: string, took: number | undefined, retries: number): string {
  return [outcome, took !== undefined && duration(took), retries > 0 && `after ${plural(retries, "failed attempt")}`].filter(Boolean).join(", ");
}

const moves: Record<string, [rows: number, columns: number]> = { ArrowUp: [-1, 0], ArrowDown: [1, 0], ArrowLeft: [0, -1], ArrowRight: [0, 1], Home: [0, -MAX_RUNS], End: [0, MAX_RUNS] };

function Grid({ runs, current }: { runs: Run[]; current: string | undefined }): JSX.Element {
  const rows = useMemo(() => {
    const cards = rowsOfRuns(runs.map((run) => run.cells ?? []));
    const labels = withoutShared(cards.map((row) => row.name));
    return [
      { name: "Whole run", label: "Whole run", marks: runs.map(markOfRun) },
      ...cards.map((row, i) => ({ name: row.name, label: labels[i]!, marks: row.cells.map((cell, at) => markOf(cell, runs[at]!)) })),
    ];
  }, [runs]);
  const box = useRef<HTMLDivElement>(null);
  const loading = runs.some((run) => !run.cells);
  // A narrow screen shows the newest runs. The table gets its final width only when all runs have been read.
  useLayoutEffect(() => { box.current!.scrollLeft = box.current!.scrollWidth; }, [loading]);
  const [place, setPlace] = useState<[number, number]>([0, MAX_RUNS]);
  const [pointed, setPointed] = useState("");
  const clampPlace = (row: number, column: number): [number, number] => [Math.max(0, Math.min(rows.length - 1, row)), Math.max(0, Math.min(runs.length - 1, column))];
  const [tabRow, tabColumn] = clampPlace(...place);
  const focus = (row: number, column: number): void => box.current!.querySelector<HTMLElement>(`[data-place="${clampPlace(row, column).join()}"]`)?.focus();
  const onKey = (e: KeyboardEvent): void => {
    const move = moves[e.key];
    if (!move || e.altKey || e.ctrlKey || e.metaKey) return;
    e.preventDefault();
    focus(tabRow + move[0], tabColumn + move[1]);
  };
  const changes = rows.map((row) => (loading ? undefined : changeOf(row.marks)));
  const changed = [...rows.keys()].filter((r) => r > 0 && changes[r]);
  return (
    <>
      {rows.length > ROWS_ON_ONE_SCREEN && changed.length > 0 ? (
        <p class="wf-note">
          <b>Failing or slower:</b>
          {changed.slice(0, 5).map((r) => <button key={r} type="button" class="link" onClick={() => focus(r, changes[r]!.since)}><span class="clip">{rows[r]!.label}</span></button>)}
          {changed.length > 5 ? <span class="muted">and {number(changed.length - 5)} more</span> : null}
        </p>
      ) : null}
      <p class="muted num wf-pointed">{pointed || `The last ${plural(runs.length, "run")}. The height of a bar is the run's duration. ↻ marks a retried run, and a number shows its tolerated failures.`}</p>
      <div class="wf-history" ref={box} aria-busy={loading} onKeyDown={onKey} onPointerLeave={() => setPointed("")}>
        <table aria-label="Cards by run. Use the arrow keys to move between them.">
          <thead>
            <tr>
              <th scope="col">Part</th>
              {runs.map((run, i) => (
                <th key={run.id} scope="col" class={run.id === current ? "run on" : "run"} title={dateTime(run.at)}>
                  <span class="num">{i === 0 || day(run.at) !== day(runs[i - 1]!.at) ? day(run.at).slice(5) : ""}</span>
                  <span class="num">{clock(run.at).slice(0, 5)}</span>
                </th>
              ))}
              <th scope="col" class="last">Last duration</th>
            </tr>
          </thead>
          <tbody>
            {rows.map((row, r) => {
              const longest = Math.max(1, ...row.marks.map((mark) => mark.took ?? 0));
              const last = row.marks.findLast((mark) => mark.took !== undefined || mark.state === "skipped");
              return (
                <tr key={`${r === 0} ${row.name}`}>
                  <th scope="row" title={row.name} class={last?.isHarmless ? "harmless" : undefined}><LongName text={row.label} /><Verdict change={changes[r]} runs={runs} /></th>
                  {row.marks.map((mark, c) => {
                    const text = `${row.label}, ${dateTime(runs[c]!.at)}: ${mark.text}`;
                    return (
                      <td key={runs[c]!.id} class={runs[c]!.id === current ? "on" : ""}>
                        <a
                          href={href(`/workflows/${runs[c]!.id}`, { sel: mark.sel })} title={text} aria-label={text} data-place={`${r},${c}`} data-state={mark.state} class={mark.isHarmless ? "harmless" : undefined}
                          tabIndex={r === tabRow && c === tabColumn ? 0 : -1} onFocus={() => { setPlace([r, c]); setPointed(text); }} onPointerEnter={() => setPointed(text)}
                        >
                          {mark.took === undefined ? null : <i style={{ height: `${Math.max(8, (100 * mark.took) / longest)}%` }} />}
                          {mark.state && (mark.state !== "succeeded" || mark.took === undefined) ? <StateIcon state={mark.state} /> : null}
                          {mark.retries || mark.tolerated ? <span class="wf-sign num" aria-hidden="true">{mark.tolerated ? short(mark.tolerated) : ""}{mark.retries ? "↻" : ""}</span> : null}
                        </a>
                      </td>
                    );
                  })}
                  <td class="last num muted">{last?.state === "skipped" ? "skipped" : last?.took === undefined ? "" : duration(last.took)}</td>
                </tr>
              );
            })}
          </tbody>
        </table>
      </div>
    </>
  );
}

function Verdict({ change, runs }: { change: Change | undefined; runs: readonly Run[] }): JSX.Element | null {
  if (!change) return null;
  const { at } = runs[change.since]!;
  const since = `since ${day(at).slice(5)} ${clock(at).slice(0, 5)}`;
  if (change.what === "slower") return <small class="slower">{change.factor.toFixed(1)}× slower {since}</small>;
  if (change.what === "retried") return <small class="slower">needs retries {since}</small>;
  return <small class="fails">{change.always ? "has not succeeded in these runs" : `failing ${since}`}</small>;
}
