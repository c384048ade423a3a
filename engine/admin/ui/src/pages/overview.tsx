import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { me } from "../access.ts";
import { Chart, Sparkline } from "../components/chart.tsx";
import { useHold } from "../components/hold.ts";
import { Icon } from "../components/icon.tsx";
import { Loading } from "../components/notice.tsx";
import { StateBadge } from "../components/state.tsx";
import { Table } from "../components/table.tsx";
import { Took } from "../components/time.tsx";
import { now, thisInstant } from "../clock.ts";
import { count, duration, millis, number, short, shortCount } from "../format.ts";
import type { Count, Minute, Overview, Totals, Workflow } from "../gen/api.ts";
import { connection, overview, totals, useView } from "../live.ts";
import { useLoad } from "../load.ts";
import { href, param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { wordOf, type StateName } from "../state.ts";
import { workflowColumns, workflowHref } from "../workflowrow.tsx";
import { FirstJob } from "../first.tsx";
import { hasProblems, Problems } from "./problems.tsx";
import { queueColumns } from "./queues.tsx";

export function OverviewPage(): JSX.Element {
  useView({ overview: true });
  const o = overview.value;
  const t = totals.value;
  // The problems keep their height while somebody aims at a row below them.
  const hold = useHold();
  const heldOverview = useRef(o);
  if (!hold.on) heldOverview.current = o;
  if (!o || !t) {
    return (
      <>
        <h1>Overview</h1>
        {connection.value === "refused"
          ? <p class="muted">You are not allowed to see the overview.</p>
          : <p class="loading" role="status">{connection.value === "paused" ? "Live data is paused." : "Loading…"}</p>}
      </>
    );
  }
  if (hasSeenNoJob(t)) return <><h1>Overview</h1><FirstJob /></>;
  return (
    <>
      <h1>Overview</h1>
      <Problems o={heldOverview.current ?? o} />
      <Tiles t={t} o={o} />
      <div {...hold.events}><RecentRuns open={o.running ?? []} openCount={t.workflows} /></div>
      <Throughput o={o} />
      <section class="panel" aria-labelledby="slowest" {...hold.events}>
        <header><h2 id="slowest">Longest waits</h2><a href={href("/queues")}>All queues</a></header>
        {o.slowest?.length ? <Table label="Queues by longest wait" columns={queueColumns(false)} rows={o.slowest} id={(q) => q.name ?? ""} holds /> : <p class="body muted">No jobs are queued.</p>}
      </section>
    </>
  );
}

const RECENT_RUNS = 5;

/** The newest runs, followed by a few older ones that are still open. Open runs have live counts. */
function RecentRuns({ open, openCount }: { open: Workflow[]; openCount: Count | undefined }): JSX.Element {
  const read = useLoad("recent runs", (signal) => call("WorkflowService/List", { pageSize: RECENT_RUNS, wholeFlows: true, withCauses: true }, signal), 5000);
  const newest = (read.data?.workflows ?? []).map((w) => (w.finishedAt ? w : { ...w, ...open.find(({ id }) => id === w.id) }));
  const older = open.filter((w) => !newest.some(({ id }) => id === w.id)).slice(0, RECENT_RUNS);
  const runs = [...newest, ...older].toSorted((a, b) => (millis(b.createdAt) ?? 0) - (millis(a.createdAt) ?? 0));
  return (
    <section class="panel" aria-labelledby="recent">
      <header>
        <h2 id="recent">Recent runs</h2>
        {Number(openCount?.n ?? 0) > 0 ? <a href={href("/workflows", { state: "running" })}>{count(openCount)} open</a> : null}
        <a href={href("/workflows")}>All runs</a>
      </header>
      <Loading of={read}>
        {() => (runs.length > 0
          ? <Table label="Recent runs" columns={workflowColumns} rows={runs} id={(w) => w.id ?? ""} link={workflowHref} holds />
          : <p class="body muted">There are no runs.</p>)}
      </Loading>
    </section>
  );
}

/** Whether the engine has seen no job, as far as the totals tell. */
function hasSeenNoJob(t: Totals): boolean {
  return ([t.blocked, t.scheduled, t.available, t.running, t.retryable, t.succeeded, t.failed, t.cancelled, t.skipped, t.workflows, t.unresolved] as (Count | undefined)[])
    .every((c) => Number(c?.n ?? 0) === 0) && !t.queues;
}

function sumOf(a: Count | undefined, b: Count | undefined): Count {
  return { n: String(Number(a?.n ?? 0) + Number(b?.n ?? 0)), more: Boolean(a?.more || b?.more) };
}

function Tiles({ t, o }: { t: Totals; o: Overview }): JSX.Element {
  const tile = (state: StateName, states: string, of: Count | undefined, note: string, values: number[]): JSX.Element => (
    <a class="tile" href={href("/jobs", { state: states })} title={`${count(of)} ${wordOf(state)}`}>
      <StateBadge state={state} />
      <span class="row"><span class="figure num">{shortCount(of)}</span><span class="note">{note}</span></span>
      <Sparkline values={values} state={state} slots={60} />
    </a>
  );
  const backlog = (...states: ("running" | "available" | "retryable" | "scheduled" | "blocked")[]): number[] => (
    (o.open ?? []).map((sample) => states.reduce((n, state) => n + Number(sample[state] ?? 0), 0)));
  const besides = (word: string, of: Count | undefined): string => (Number(of?.n ?? 0) > 0 ? ` · ${shortCount(of)} ${word}` : "");
  return (
    <section class="tiles" aria-label="Jobs by state">
      {tile("running", "running", t.running, "now", backlog("running"))}
      {tile("available", "available,retryable", t.available, `now${besides("retrying", t.retryable)}`, backlog("available"))}
      {tile("scheduled", "blocked,scheduled", sumOf(t.blocked, t.scheduled), "for jobs, times or signals", backlog("blocked", "scheduled"))}
      {tile("succeeded", "succeeded", t.succeeded, `in 24 h${besides("failed", t.failed)}${besides("cancelled", t.cancelled)}`, (o.minutes ?? []).map((m) => Number(m.succeeded ?? 0)))}
    </section>
  );
}

const spans = [["", "10 minutes"], ["hour", "Hour"], ["day", "Day"], ["week", "Week"], ["month", "Month"]] as const;
const spanLengthsMs: Record<string, number> = { hour: 36e5, day: 864e5, week: 6048e5, month: 30 * 864e5 };

function Throughput({ o }: { o: Overview }): JSX.Element {
  // The leader counts the seconds only for all queues together.
  const scoped = Boolean(me.value?.scope);
  const span = param("span") || (scoped ? "hour" : "");
  const [from, to] = [Number(param("from")), Number(param("to"))];
  const chosen = from > 0 && to > from;
  return (
    <section class="panel" aria-labelledby="throughput">
      <header>
        <h2 id="throughput">Throughput</h2>
        <a href={href("/kinds")}>Which kind got slower</a>
        <span class="segments" role="group" aria-label="Time shown">
          {spans.slice(scoped ? 1 : 0).map(([value, label]) => (
            <a key={value} href={withQuery({ span: value, from: null, to: null })} aria-current={!chosen && value === span ? "true" : undefined}>{label}</a>
          ))}
        </span>
        {chosen ? <a class="button small" href={withQuery({ from: null, to: null })}><Icon name="close" />Selected range</a> : null}
      </header>
      {/* The statistics do not know which failures were tolerated, so all are grey unless something is failing. */}
      <div class={hasProblems(o) ? "body" : "body harmless"}>
        {chosen ? <History from={from} to={to} /> : span in spanLengthsMs ? <History span={span} /> : <Now o={o} />}
      </div>
    </section>
  );
}

function Now({ o }: { o: Overview }): JSX.Element {
  const rates = o.rates ?? [];
  if (rates.length === 0) return <p class="muted">The leader has not reported any rates yet.</p>;
  // Seconds of which nothing is known at the front are shown as empty, so that
  // the chart always spans ten minutes.
  const last = Number(rates.at(-1)!.second);
  const bySecond = new Map(rates.map((r) => [Number(r.second), r]));
  const seconds = Array.from({ length: 600 }, (_, i) => last - 599 + i);
  const of = (f: "succeeded" | "failed" | "retried" | "cancelled"): number[] => seconds.map((s) => bySecond.get(s)?.[f] ?? 0);
  const recent = rates.slice(-11, -1);
  const mean = recent.reduce((sum, r) => sum + (r.succeeded ?? 0) + (r.failed ?? 0) + (r.cancelled ?? 0), 0) / Math.max(1, recent.length);
  return (
    <div class="stack tight">
      <p><b class="num">{short(Math.round(mean * 10) / 10)}</b> <span class="muted">jobs ended per second, over the last ten seconds</span></p>
      <Chart
        label="Jobs ended per second" times={seconds.map((s) => s * 1000)}
        series={[
          { name: "succeeded", state: "succeeded", values: of("succeeded") },
          { name: "cancelled", state: "cancelled", values: of("cancelled") },
          { name: "to be retried", state: "retryable", values: of("retried") },
          { name: "failed", state: "failed", values: of("failed") },
        ]}
        write={(n) => `${short(n)}/s`}
      />
    </div>
  );
}

function History(at: { span: string } | { from: number; to: number }): JSX.Element {
  const key = JSON.stringify(at);
  const read = useLoad(`history ${key}`, (signal) => {
    const to = "span" in at ? thisInstant() : at.to;
    const from = "span" in at ? to - spanLengthsMs[at.span]! : at.from;
    return call("StatsService/History", { from: new Date(from).toISOString(), to: new Date(to).toISOString() }, signal);
  }, 30_000);
  return (
    <Loading of={read}>
      {(data) => {
        const points = data.points ?? [];
        const sum = (f: (m: Minute) => string | undefined): number => points.reduce((n, p) => n + Number(f(p) ?? 0), 0);
        const done = sum((p) => p.succeeded);
        const meanMs = (f: (m: Minute) => string | undefined): number | undefined => {
          const jobs = points.reduce((n, p) => n + attemptsIn(p), 0);
          return jobs > 0 ? points.reduce((n, p) => n + Number(f(p) ?? 0) * attemptsIn(p), 0) / jobs / 1000 : undefined;
        };
        const widthMinutes = data.widthMinutes ?? 1;
        const of = (f: (m: Minute) => string | undefined): number[] => points.map((p) => Number(f(p) ?? 0));
        return (
          <div class="stack tight">
            <p class="row chart-figures">
              <span><b class="num">{number(done)}</b> <span class="muted">succeeded</span></span>
              <span><b class="num">{number(sum((p) => p.failed))}</b> <span class="muted">failed</span></span>
              <span><b class="num">{number(sum((p) => p.retried))}</b> <span class="muted">retried</span></span>
              <span><b class="num">{duration(meanMs((p) => p.runUs))}</b> <span class="muted">mean run</span></span>
              <span><b class="num">{duration(meanMs((p) => p.waitUs))}</b> <span class="muted">mean wait</span></span>
            </p>
            <Chart
              label={`Jobs ended per ${widthMinutes === 1 ? "minute" : duration(widthMinutes * 60_000)}`} times={points.map((p) => millis(p.at) ?? now.peek())}
              series={[
                { name: "succeeded", state: "succeeded", values: of((p) => p.succeeded) },
                { name: "cancelled", state: "cancelled", values: of((p) => p.cancelled) },
                { name: "to be retried", state: "retryable", values: of((p) => p.retried) },
                { name: "failed", state: "failed", values: of((p) => p.failed) },
              ]}
              onRange={(from, to) => setQuery({ from, to })}
            />
            <p class="muted">Per {widthMinutes === 1 ? "minute" : duration(widthMinutes * 60_000)}. Drag across the chart to zoom in.</p>
          </div>
        );
      }}
    </Loading>
  );
}

/** Attempts that ended in a minute, of which the engine gives the mean. */
function attemptsIn(m: Minute): number {
  return Number(m.succeeded ?? 0) + Number(m.failed ?? 0) + Number(m.cancelled ?? 0) + Number(m.retried ?? 0);
}

/** How long the oldest job of a queue has waited. */
export function Oldest({ at }: { at: string | undefined }): JSX.Element {
  return at ? <Took from={at} /> : <span class="muted">–</span>;
}
