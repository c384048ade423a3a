import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { isOperator } from "../access.ts";
import { thisInstant } from "../clock.ts";
import { BulkBar, tickableRowsOf, TagActions, tickedOf } from "../components/bulk.tsx";
import { firstLine } from "../components/failure.tsx";
import { Fold } from "../components/fold.tsx";
import { Loading, Notice } from "../components/notice.tsx";
import { Share } from "../components/progress.tsx";
import { NewRowsButton, Pager } from "../components/pager.tsx";
import { TokenSearch } from "../components/search.tsx";
import { StateBadge } from "../components/state.tsx";
import { Table } from "../components/table.tsx";
import { Tabs, type Tab } from "../components/tabs.tsx";
import { At } from "../components/time.tsx";
import { Export } from "../export.tsx";
import { filterOf, ID_HINT, NO_CALL, parseTokens, repeatedName, statesOf, withToken, writeTokens, type Token } from "../filter.ts";
import { isLockKind, isRecord, kindLabel, number, shortCount } from "../format.ts";
import type { Count, Job, JobFilter, JobGroup, JobServiceGroupsResponse } from "../gen/api.ts";
import { jobColumns, jobHref } from "../jobrow.tsx";
import { totals } from "../live.ts";
import { useLoad } from "../load.ts";
import { useList } from "../page.ts";
import { href, param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { choiceWord, stateName, type StateName } from "../state.ts";
import { useTicks } from "../ticks.ts";
import { useWaits } from "../waits.ts";
import { FirstJob } from "../first.tsx";

const tabStates: StateName[] = ["running", "available", "retryable", "scheduled", "blocked", "succeeded", "failed", "cancelled", "skipped"];

/** What each state means. */
const meanings: Record<StateName, string> = {
  running: "A worker is running the job.",
  available: "The job is due, and waits for a free worker or for a limit. In the API and in SQL, this state is available.",
  retryable: "An attempt has failed, and the job waits for the next one. In the API and in SQL, this state is retryable.",
  scheduled: "The job is waiting for its scheduled time, a signal, an approval or another run.",
  blocked: "The job waits for other jobs. Flows that are waiting are listed here too. In the API and in SQL, this state is blocked.",
  succeeded: "The job has done its work, or somebody has counted it as succeeded.",
  failed: "The job has no attempts left. It runs again only if somebody retries it.",
  cancelled: "Somebody, or its workflow, has cancelled the job.",
  skipped: "The job does not run, because the outcomes of its dependencies do not meet its condition.",
};

/** What the chosen state means. Without one, all states can be unfolded. */
function Meaning({ state }: { state: string }): JSX.Element {
  if (tabStates.includes(state as StateName)) return <p class="muted">{meanings[state as StateName]}</p>;
  return (
    <Fold class="fold" name="states" summary="What the states mean">
      <dl class="facts">{tabStates.map((s) => <><dt><StateBadge state={s}>{choiceWord(s)}</StateBadge></dt><dd>{meanings[s]}</dd></>)}</dl>
    </Fold>
  );
}

export function Page(): JSX.Element {
  const [q, state, by] = [param("q"), param("state"), param("by")];
  const tokens = parseTokens(q);
  const { states, wrong } = statesOf(state);
  const filter = wrong ?? filterOf(tokens, states, thisInstant());
  const repeated = repeatedName(q);
  const counts = useCounts(q, tokens);
  const tabs: Tab[] = [{ value: "", label: "All" }, ...tabStates.map((s) => ({ value: s, label: <StateBadge state={s}>{choiceWord(s)}</StateBadge>, ...counts(s) }))];
  return (
    <>
      <div class="heading"><h1>Jobs</h1>{isOperator.value ? <div class="aside"><a class="button" href={href("/start")}>New job</a></div> : null}</div>
      <Tabs name="state" label="Jobs by state" now={state} tabs={tabs} />
      <Meaning state={state} />
      <div class="row">
        <TokenSearch value={q} set={(v) => setQuery({ q: v, page: null, ticks: null })} />
        <label class="row muted">
          Group by
          <select value={by} onChange={(e) => setQuery({ by: e.currentTarget.value, page: null, ticks: null })}>
            <option value="">nothing</option>
            <option value="kind">kind</option>
            <option value="queue">queue</option>
            <option value="error">error</option>
            <option value="call">call</option>
          </select>
        </label>
        {typeof filter === "string" ? null : <><Export name="jobs" from={{ jobs: filter }} /><Export name="keys" from={{ keysOf: filter }} /></>}
        {typeof filter !== "string" && tokens.length === 1 && state === "" ? <TagActions tag={filter.tag ?? ""} /> : null}
      </div>
      {repeated ? <Notice kind="warn">{repeated}. The last one is used.</Notice> : null}
      {typeof filter === "string" ? <Notice kind="warn">{filter}</Notice> : by ? <Groups filter={filter} by={by} tokens={tokens} /> : <Jobs filter={filter} state={state} q={q} tokens={tokens} />}
    </>
  );
}

/** What the tabs count: the jobs that match the filter, or all that there are. Those that ended well are too many to count. */
function useCounts(q: string, tokens: Token[]): (s: StateName) => Pick<Tab, "count"> {
  const read = useLoad(q && typeof filterOf(tokens, [], 0) !== "string" ? `counts ${q}` : "", (signal) => {
    return call("JobService/Groups", { filter: filterOf(tokens, [], thisInstant()) as JobFilter, by: "state" }, signal);
  }, 10_000);
  const t = totals.value;
  if (q) {
    if (!read.data || read.stale || read.error) return () => ({});
    const found = new Map((read.data.groups ?? []).map((g) => [g.key, g.jobs]));
    const more = read.data.searchedBackTo !== undefined;
    return (s) => (more && !found.has(s) ? {} : { count: shortCount({ n: found.get(s) ?? "0", more }) });
  }
  if (!t) return () => ({});
  // The totals of the others are those of the last day, and the lists go back further.
  const whole: Partial<Record<StateName, Count | undefined>> = {
    running: t.running, available: t.available, retryable: t.retryable, scheduled: t.scheduled, blocked: t.blocked, failed: t.unresolved,
  };
  return (s) => (s in whole ? { count: shortCount(whole[s]) } : {});
}

function Jobs({ filter, state, q, tokens }: { filter: JobFilter; state: string; q: string; tokens: Token[] }): JSX.Element {
  const [byDue, setByDue] = useState(false);
  const list = useList<Job>(`jobs ${state} ${q}`, async (page, signal) => {
    const answer = await call("JobService/List", { ...page, filter, ...(state === "scheduled" || state === "retryable" ? { byDue: true } : {}) }, signal);
    setByDue(answer.byDue ?? false);
    return { rows: answer.jobs ?? [], next: answer.nextPageToken ?? "", searchedBackTo: answer.searchedBackTo };
  }, (j) => j.id ?? "");
  const waits = useWaits(list.rows.map((r) => r.row));
  const ticks = useTicks();
  const tickable = tickableRowsOf(list, (j) => j.id ?? "");
  const filtered = q !== "" || state !== "";
  return (
    <>
      <NewRowsButton list={list} word="job" over />
      <Loading of={list.read}>
        {() => (list.rows.length === 0 && !list.next
          ? filtered || param("page") ? <NoHits filter={filter} tokens={tokens} state={state} /> : <FirstJob />
          : (
            <div class="panel">
              <Table
                label="Jobs" columns={jobColumns(waits)} rows={list.rows} id={(j) => j.id ?? ""} link={jobHref}
                choice={isOperator.value ? tickedOf<Job>(ticks, tickable) : undefined}
              />
              {list.rows.length === 0 ? <p class="body muted">No matches so far; there may be older ones.</p> : null}
              <Pager list={list} {...(byDue ? { words: ["Soonest", "Sooner", "Later"] } : {})} />
            </div>
          ))}
      </Loading>
      <BulkBar ticks={ticks} list={tickable} filter={filter} states={(filter.states ?? []).map(stateName)} />
    </>
  );
}

/** A filter without hits shows what it was. */
function NoHits({ filter, tokens, state }: { filter: JobFilter; tokens: Token[]; state: string }): JSX.Element {
  const kind = `flow:${filter.kind}`;
  const q = writeTokens(withToken(tokens, { name: "kind", value: kind }));
  const flows = useLoad(filter.kind ? `${q} ${state}` : "", (signal) => call("JobService/List", { filter: { ...filter, kind }, pageSize: 1 }, signal));
  return (
    <div class="panel empty">
      <h2>No job matches</h2>
      <ul class="row">
        {state ? <li class="tag"><StateBadge state={state as StateName} /></li> : null}
        {tokens.map((t) => <li key={t.name} class="tag">{t.name}: {t.value}</li>)}
      </ul>
      <p class="muted">A job must match all of these. The text of error: and args: may be anywhere; everything else must match exactly.{filter.args ? ` ${ID_HINT}` : ""}</p>
      <div class="row">
        {flows.data?.jobs?.length && !flows.stale ? <a class="button" href={withQuery({ q, page: null })}>Search for kind:{kind}</a> : null}
        {tokens.length > 0 && state ? <a class="button" href={withQuery({ state: null, page: null, ticks: null })}>In all states</a> : null}
        {tokens.length === 1 && /^(kind|tag|unique)$/.test(tokens[0]!.name) ? <a class="button" href={href("/find", { q: `"${tokens[0]!.value}"` })}>Search everywhere</a> : null}
        <a class="button" href={href("/jobs")}>All jobs</a>
      </div>
    </div>
  );
}

/** Groups shown: the largest. */
const MAX_GROUPS = 100;

/** Reads the groups without those of jobs that a list leaves out too, unless the search asks for them. */
async function readGroups(filter: JobFilter, by: string, signal: AbortSignal): Promise<JobServiceGroupsResponse> {
  const answer = await call("JobService/Groups", { filter, by, limit: MAX_GROUPS + 1, hideReplaced: true }, signal);
  if ((by !== "kind" && by !== "call") || filter.kind || filter.states?.length || filter.stuck || filter.mailboxFilling) return answer;
  const kindOf = (g: JobGroup): string | undefined => (by === "kind" ? g.key : g.kind);
  const groups = (answer.groups ?? []).filter((g) => !isLockKind(kindOf(g)));
  const templates = groups.find((g) => kindOf(g) === "template");
  const example = templates && await call("JobService/Get", { id: templates.example ?? "" }, signal).catch(() => undefined); // it may be gone
  return { ...answer, groups: groups.filter((g) => g !== templates || !isRecord(example?.job ?? {})) };
}

/** The error that a group's search term matches, with an example if parts of it vary. */
function GroupError({ of: { key, exampleError } }: { of: JobGroup }): JSX.Element {
  const example = exampleError && exampleError !== key ? <span class="lines mono muted">e.g. {firstLine(exampleError)}</span> : null;
  return <><span class="error-line mono">{key || "(no error)"}</span>{example}</>;
}

function Groups({ filter, by, tokens }: { filter: JobFilter; by: string; tokens: Token[] }): JSX.Element {
  const read = useLoad(`groups ${by} ${param("state")} ${param("q")}`, (signal) => readGroups(filter, by, signal), 10_000);
  const link = (g: JobGroup): string => {
    const key = g.key ?? "";
    let narrowed = tokens;
    if (by === "error" || by === "call") {
      narrowed = withToken(narrowed, by === "call" ? { name: "at", value: key || NO_CALL } : { name: "like", value: key });
      if (g.kind) narrowed = withToken(narrowed, { name: "kind", value: g.kind });
    } else {
      narrowed = withToken(narrowed, { name: by as "kind" | "queue", value: key });
    }
    return withQuery({ by: null, page: null, q: writeTokens(narrowed) });
  };
  return (
      <Loading of={read}>
        {(data) => {
          const groups = (data.groups ?? []).slice(0, MAX_GROUPS);
          const more = (data.groups ?? []).length > MAX_GROUPS;
          const largestCount = Math.max(1, ...groups.map((g) => Number(g.jobs ?? 0)));
          if (groups.length === 0) return <div class="panel empty"><h2>No job matches</h2><p class="muted">There is nothing to group.</p></div>;
          return (
            <div class="panel">
              <Table
                label={`Jobs by ${by}`} rows={groups} id={(g) => `${g.kind} ${g.key}`} link={link} holds
                columns={[
                  { head: by.charAt(0).toUpperCase() + by.slice(1), class: "bare whole wide", cell: (g) => (by === "error" ? <GroupError of={g} /> : <b>{(by === "kind" ? kindLabel(g.key) : g.key) || "(none)"}</b>) },
                  ...(by === "error" || by === "call" ? [{ head: "Kind", class: "bare long", cell: (g: JobGroup) => kindLabel(g.kind) }] : []),
                  { head: "Jobs", class: "num", cell: (g) => number(g.jobs ?? 0) },
                  { head: "-Share", class: "bare whole wide", cell: (g) => <Share of={Number(g.jobs ?? 0) / largestCount} /> },
                  { head: "Example", class: "", cell: (g) => <a class="mono" href={href(`/jobs/${g.example}`)} title={g.example}>{(g.example ?? "").slice(-12)}</a> },
                ]}
              />
              {more ? <p class="pager muted">The {number(MAX_GROUPS)} largest groups are shown. To see others, add a filter.</p> : null}
              {data.searchedBackTo ? <p class="pager muted"><span>Counted back to <At at={data.searchedBackTo} />; there may be older ones.</span></p> : null}
            </div>
          );
        }}
      </Loading>
  );
}
