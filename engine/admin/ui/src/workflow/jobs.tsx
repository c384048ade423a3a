// The list of the jobs of a run, a batch or a card: as a view of the page, and shortened for the inspector.
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { isOperator, me } from "../access.ts";
import { distinctFields } from "../args.ts";
import { BulkBar, tickableRowsOf, tickedOf } from "../components/bulk.tsx";
import { NameFilter } from "../components/namefilter.tsx";
import { Failure, Loading } from "../components/notice.tsx";
import { NewRowsButton, Pager } from "../components/pager.tsx";
import { Chips } from "../components/search.tsx";
import { StateIcon } from "../components/state.tsx";
import { Table, type Column } from "../components/table.tsx";
import { Took } from "../components/time.tsx";
import { Export } from "../export.tsx";
import { ID_HINT, statesOf, type Token } from "../filter.ts";
import { kindLabel, nodeLabel, nodeLabels, unescaped } from "../format.ts";
import type { Job, JobFilter, JobOrder } from "../gen/api.ts";
import { ErrorOrWorker, harmlessClass, hasRunTime, InBatch, JobName, JobState, JobSummary, JobTime, shownArgs, triesText } from "../jobrow.tsx";
import { useLoad } from "../load.ts";
import { startBulk } from "../operations.ts";
import { isTolerated } from "../outages.ts";
import { useList, type PageOf } from "../page.ts";
import { param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { choiceWord, stateOf, states, tally } from "../state.ts";
import { useTicks } from "../ticks.ts";
import { useWaits } from "../waits.ts";
import { CAUSES_IN_HEADER, CauseList, jobsQuery, rescanMs, useCauses, type Part } from "./causes.tsx";
import { cardOf, chosen } from "./choice.ts";
import { hasOnlyHarmlessFailures, type Model } from "./model.ts";
import { chosenStates, toggleState } from "./opened.tsx";

/** The causes above the list, and the jobs in the inspector. */
const [CAUSES_SHOWN, JOBS_IN_INSPECTOR] = [10, 8];

/** What a change of the filter resets. */
const firstPage = { page: null, ticks: null };

export function filterOfPart(id: string, { batch, card }: Part): JobFilter {
  return { workflowId: id, ...(batch ? { within: batch } : {}), ...(card === undefined ? {} : { card, mergeBatches: true }) };
}

/** A search also finds replaced jobs, since they may have sent the email in question. */
async function readJobs(filter: JobFilter, order: JobOrder, page: { pageSize: number; pageToken?: string }, signal: AbortSignal): Promise<PageOf<Job>> {
  const answer = await call("JobService/List", { ...page, filter, order, hideReplaced: !filter.args && !filter.error }, signal);
  return { rows: answer.jobs ?? [], next: answer.nextPageToken ?? "", searchedBackTo: answer.searchedBackTo };
}

/** Reads the first page that has any jobs, with the failed ones first. In a large run, a page may end before its first match. */
export async function readFirstJobs(filter: JobFilter, pageSize: number, signal: AbortSignal): Promise<PageOf<Job>> {
  let page: PageOf<Job> = { rows: [], next: "" };
  do page = await readJobs(filter, "JOB_ORDER_FAILED_FIRST", { pageSize, pageToken: page.next }, signal);
  while (page.rows.length === 0 && page.next);
  return page;
}

/** For each job, those of its arguments that tell it from the other jobs of its kind. */
function distinctArgs(jobs: readonly Job[]): Map<Job, string> {
  const texts = new Map<Job, string>();
  for (const kind of new Set(jobs.map((j) => j.kind))) {
    const similar = jobs.filter((j) => j.kind === kind);
    distinctFields(similar.map(shownArgs)).forEach((text, i) => texts.set(similar[i]!, text));
  }
  return texts;
}

/** The part that the address names, or what is wrong with it. */
function partInAddress(): Part | string {
  const [batch, card] = [param("batch"), param("card")];
  const isNumber = (text: string): boolean => /^\d{1,9}$/.test(text);
  if (card && !isNumber(card)) return `"${card}" is not the number of a node.`;
  if (batch && !isNumber(batch)) return `"${batch}" is not the number of a batch.`;
  return { batch: batch ? Number(batch) : undefined, card: card ? Number(card) : undefined };
}

export function JobsView({ id, model }: { id: string; model: Model }): JSX.Element {
  const [args, kind, like, isBySlowest] = [param("args"), param("kind"), param("like"), param("order") === "slowest"];
  const asked = statesOf(param("state"));
  const found = partInAddress();
  const part = typeof found === "object" ? found : undefined;
  const wrong = asked.wrong ?? (typeof found === "string" ? found : undefined);
  // A text that is in no job's arguments is searched in the errors.
  const [missedSearch, setMissedSearch] = useState("");
  const search = JSON.stringify([id, args, kind, like, part, asked.states]);
  const textFilter = !args ? {} : missedSearch === search ? { error: args } : { args };
  // The list of a cause has the jobs that the cause has counted, so it omits the resolved ones.
  const filter: JobFilter | undefined = wrong || !part ? undefined
    : { ...filterOfPart(id, part), states: asked.states, ...textFilter, ...(kind ? { kind } : {}), ...(like ? { errorGroup: like, resolved: false } : {}) };
  const order = isBySlowest ? "JOB_ORDER_SLOWEST_FIRST" : "JOB_ORDER_FAILED_FIRST";
  const list = useList<Job>(filter ? `jobs ${JSON.stringify(filter)} ${order}` : "", (page, signal) => readJobs(filter!, order, page, signal), (j) => j.id ?? "", rescanMs(model), "all");
  const jobs = list.rows.map((r) => r.row);
  const hasMissed = Boolean(filter?.args && list.read.data && !list.read.stale) && jobs.length === 0 && !list.next && !param("page");
  useEffect(() => { if (hasMissed) setMissedSearch(search); }, [hasMissed, search]);
  const waits = useWaits(jobs);
  const ticks = useTicks();
  const tickable = tickableRowsOf(list, (j) => j.id ?? "");
  const shown = chosenStates();
  const counts = tally(model.workflow?.jobs);
  const batches = model.workflow?.batches ?? [];
  const isPart = Boolean(part?.batch || part?.card);
  const causes = useCauses(id, model, part ?? {}, part !== undefined && !args && counts.failed > 0 && (shown.size === 0 ? isPart : shown.has("failed")));
  // The causes are not repeated if the header has all of them.
  const showsCauses = !like && (causes?.groupsTotal ?? 0) > (isPart ? 1 : CAUSES_IN_HEADER);
  const ofCause = causes?.groups?.find((g) => g.kind === kind && g.error === like && !isTolerated(g))?.filter;
  const cardLabel = part?.card === undefined ? "" : (model.scene && cardOf(model.scene.graph, { card: part.card })?.label) || String(part.card);
  const chips: Token[] = [{ name: "card", value: cardLabel }, { name: "kind", value: kind }, { name: "like", value: like }].filter((chip) => chip.value);
  return (
    <div class="wf-view wf-list">
      <div class="row">
        {me.value?.payloadsHidden ? null : <NameFilter name="Find jobs" label="Argument or error, such as customer: 33" value={args} set={(text) => setQuery({ args: text, ...firstPage })} />}
        <Chips tokens={chips} remove={(chip) => setQuery({ [chip.name]: null, ...firstPage })} />
        <span class="grow" />
        {batches.length > 0 ? (
          <label class="row muted">Batch
            <select value={batches.find((b) => b.node === part?.batch)?.node ?? ""} onChange={(e) => setQuery({ batch: e.currentTarget.value, card: null, ...firstPage })}>
              <option value="">all</option>
              {batches.map((b) => <option key={b.node} value={b.node}>{b.path}</option>)}
            </select>
          </label>
        ) : null}
        <span class="segments" role="group" aria-label="Order">
          <a href={withQuery({ order: null, page: null })} aria-current={isBySlowest ? undefined : "true"}>Failures first</a>
          <a href={withQuery({ order: "slowest", page: null })} aria-current={isBySlowest ? "true" : undefined}>Slowest first</a>
        </span>
        {filter ? <Export name={model.workflow?.name || "jobs"} from={{ jobs: filter }} /> : null}
      </div>
      <div class="row">
        <div class="wf-states" role="group" aria-label="Show only">
          {states.filter((s) => counts[s] > 0 || shown.has(s)).map((s) => (
            <button key={s} type="button" class={shown.has(s) ? "small on" : "small"} aria-pressed={shown.has(s)} onClick={() => toggleState(s)}><StateIcon state={s} harmless={hasOnlyHarmlessFailures(model)} />{choiceWord(s)}</button>
          ))}
          {shown.size > 0 ? <button type="button" class="small quiet" onClick={() => setQuery({ state: null, ...firstPage }, { replace: true })}>All states</button> : null}
        </div>
        {ofCause && isOperator.value ? <button type="button" class="small" onClick={() => void startBulk("ACTION_RETRY", { filter: ofCause }, { recommended: true })}>Retry only this cause</button> : null}
        <NewRowsButton list={list} word="job" />
      </div>
      {showsCauses ? <div class="panel"><div class="body"><CauseList of={causes} model={model} part={part ?? {}} few={CAUSES_SHOWN} /></div></div> : null}
      <Loading of={list.read} wrong={wrong}>
        {() => (
          <div class="panel">
            {jobs.length === 0 ? (
              <p class="empty muted">
                {list.next ? "No job matches so far." : "No job matches."}
                {filter?.error && !list.next ? ` The arguments and errors were searched. ${ID_HINT}` : null}
              </p>
            ) : (
              <Table<Job>
                label="Jobs" columns={columnsOf(args ? new Map() : distinctArgs(jobs), waits)} rows={list.rows} id={(j) => j.id ?? ""}
                link={(j) => withQuery({ fold: null, sel: j.node })} now={(j) => j.node === chosen()?.node} choice={isOperator.value ? tickedOf<Job>(ticks, tickable) : undefined}
              />
            )}
            <Pager list={list} words={["First", "Previous", "Next"]} />
          </div>
        )}
      </Loading>
      <BulkBar ticks={ticks} list={tickable} filter={filter} states={[...shown]} />
    </div>
  );
}

function columnsOf(args: ReadonlyMap<Job, string>, waits: (j: Job) => string): Column<Job>[] {
  const name = (j: Job): JSX.Element => (j.name ? <><b>{j.name}</b>{j.name === j.kind ? null : <span class="muted"> {kindLabel(j.kind)}</span>}<InBatch of={j} /></> : <JobName job={j} />);
  return [
    {
      head: "Job", class: "bare whole",
      cell: (j) => <>{name(j)}<JobSummary job={j} args={args.get(j)} /></>,
    },
    { head: "State", class: "bare", cell: (j) => <JobState job={j} inRow /> },
    { head: "Attempt", class: "num wf-apart", cell: triesText },
    { head: "Duration", class: "bare nowrap", cell: (j) => (hasRunTime(j) ? <Took from={j.startedAt} to={j.finishedAt} /> : <JobTime job={j} />) },
    { head: "Details", class: "bare whole wide", cell: (j) => <ErrorOrWorker job={j} waits={waits} /> },
  ];
}

/** The first jobs of a part in the chosen states, with links to the whole list. */
export function FirstJobs({ id, model, part }: { id: string; model: Model; part: Part }): JSX.Element {
  const filter = { ...filterOfPart(id, part), states: [...chosenStates()].flatMap((s) => stateOf(s) ?? []) };
  const read = useLoad(`first jobs ${JSON.stringify(filter)} ${model.running}`, (signal) => readFirstJobs(filter, JOBS_IN_INSPECTOR, signal), rescanMs(model));
  const jobs = read.data?.rows ?? [];
  const [args, labels] = [distinctArgs(jobs), nodeLabels(jobs)];
  // The stages of one item usually have equal arguments, and are then told apart by their kinds.
  const ownArgs = (j: Job): string => (jobs.some((other) => other !== j && args.get(other) === args.get(j)) ? "" : unescaped(args.get(j) ?? ""));
  return (
    <>
      {read.error ? <Failure error={read.error} retry={read.reload} /> : read.data ? null : <p class="loading" role="status">Loading…</p>}
      {filter.states.length > 0 ? <p class="muted">Only jobs that are {[...chosenStates()].map(choiceWord).join(" or ")}. <a href={withQuery({ state: null, ...firstPage })}>Show all states</a></p> : null}
      {read.data && jobs.length === 0 ? <p class="muted">No job matches.</p> : null}
      <ul class="wf-nodes">
        {jobs.map((j, i) => (
          <li key={j.node} class={harmlessClass(j)}>
            <StateIcon state={j.state} />
            <a class="clip" title={nodeLabel(j)} href={withQuery({ fold: null, sel: part.card === undefined ? j.node : `c${part.card}.${j.node}` })}>{j.name || labels[i]!.includes("/") ? labels[i] : ownArgs(j) || labels[i]}</a>
            {j.producer ? <span class="tag">producer</span> : null}
          </li>
        ))}
      </ul>
      <ListLinks part={part} />
    </>
  );
}

/** Links to the list of a part's jobs in the chosen states. */
export function ListLinks({ part }: { part: Part }): JSX.Element {
  const state = param("state");
  return (
    <p class="row">
      <a href={withQuery(jobsQuery(part, { state, order: null }))}>List all jobs</a>
      <a href={withQuery(jobsQuery(part, { state, order: "slowest" }))}>Slowest first</a>
    </p>
  );
}
