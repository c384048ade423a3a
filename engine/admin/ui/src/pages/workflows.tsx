import type { JSX } from "preact";
import { thisInstant } from "../clock.ts";
import { toast } from "../components/toast.tsx";
import { TagActions } from "../components/bulk.tsx";
import { NewRowsButton, Pager } from "../components/pager.tsx";
import { Loading } from "../components/notice.tsx";
import { Table } from "../components/table.tsx";
import { Tabs } from "../components/tabs.tsx";
import { shortCount } from "../format.ts";
import type { JobFilter, Workflow } from "../gen/api.ts";
import { findIds, listedRun } from "../ids.ts";
import { totals } from "../live.ts";
import { useList } from "../page.ts";
import { href, param, setQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { SectionHeading } from "../sections.tsx";
import { filterOf, runSearchOf, statesOf, writeTokens } from "../filter.ts";
import { workflowColumns, workflowHref } from "../workflowrow.tsx";
import { FirstJob } from "../first.tsx";
import { NameFilter } from "../components/namefilter.tsx";
import { Chips } from "../components/search.tsx";

export function WorkflowsPage(): JSX.Element {
  const [state, text, name, unique, tag, start] = [param("state"), param("search"), param("name"), param("unique"), param("tag"), param("start")];
  const chips = Object.entries({ name, unique, tag, start, created: param("created") }).filter(([, value]) => value !== "").map(([chip, value]) => ({ name: chip, value }));
  const { states, wrong: wrongState } = statesOf(state, ["running", "succeeded", "failed", "cancelled"]);
  const period = filterOf(chips.filter((t) => t.name === "created"), [], thisInstant());
  const wrong = typeof period === "string" ? period : wrongState;
  const list = useList<Workflow>(wrong ? "" : `workflows ${state} ${JSON.stringify([text, chips])}`, async (page, signal) => {
    const answer = await call("WorkflowService/List", { ...page, ...(period as Pick<JobFilter, "from" | "to">), states, search: text, name, unique, tag, nameStart: start, wholeFlows: true, withCauses: true }, signal);
    const isOnlyText = !page.pageToken && states.length + chips.length === 0;
    const byId = isOnlyText ? await runsWithId(text, signal) : [];
    const others = (answer.workflows ?? []).filter((w) => !byId.some(({ id }) => id === w.id));
    return { rows: [...byId, ...others], next: answer.nextPageToken ?? "", searchedBackTo: answer.searchedBackTo };
  }, (w) => w.id ?? "");
  const filtered = state !== "" || text !== "" || chips.length > 0;
  const tabs = [
    { value: "", label: "All" }, { value: "running", label: "Running or waiting", count: totals.value && text === "" && chips.length === 0 ? shortCount(totals.value.workflows) : undefined },
    { value: "succeeded", label: "Succeeded" }, { value: "failed", label: "Failed" }, { value: "cancelled", label: "Cancelled" },
  ];
  return (
    <>
      <SectionHeading />
      <Tabs name="state" label="Runs by state" now={state} tabs={tabs} />
      <div class="row">
        <NameFilter value={text} label="Name, key or ID, created:2h or tag:urgent" set={search} />
        <Chips tokens={chips} remove={(t) => setQuery({ [t.name]: null, page: null })} />
        {state === "" && text === "" && chips.length === 1 ? <TagActions tag={tag} /> : null}
        <NewRowsButton list={list} word="run" />
      </div>
      <Loading of={list.read} wrong={wrong}>
        {() => (list.rows.length === 0 && !list.next
          ? filtered || param("page") ? <Nothing text={text} terms={`${text} ${writeTokens([{ name: "state", value: state }, ...chips].filter((t) => t.value))}`.trim()} /> : <FirstJob />
          : (
            <div class="panel">
              <Table label="Runs" columns={workflowColumns} rows={list.rows} id={(w) => w.id ?? ""} link={workflowHref} />
              {list.rows.length === 0 ? <p class="body muted">No matches in this period.</p> : null}
              <Pager list={list} csv="workflows" />
            </div>
          ))}
      </Loading>
    </>
  );
}

/** The runs whose ID begins or ends with a text. */
async function runsWithId(text: string, signal: AbortSignal): Promise<Workflow[]> {
  const ids = (await findIds(text, signal)).filter((id) => !id.includes("/"));
  return Promise.all(ids.map((id) => listedRun(id, signal)));
}

function search(line: string): void {
  const terms = runSearchOf(line);
  if (typeof terms === "string") toast(terms, "error");
  else setQuery({ ...terms, page: null });
}

function Nothing({ text, terms }: { text: string; terms: string }): JSX.Element {
  return (
    <div class="panel empty">
      <h2>No run matches</h2>
      <p>{terms || "This page is past the end."}</p>
      {text ? <p class="muted">Only the names, unique keys and IDs of runs were searched.</p> : null}
      <div class="row">
        {text ? <a class="button" href={href("/find", { q: `"${text}"` })}>Search jobs too</a> : null}
        <a class="button" href={href("/workflows")}>Show all</a>
      </div>
    </div>
  );
}
