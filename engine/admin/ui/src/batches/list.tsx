import type { JSX } from "preact";
import { batchColumns, batchHref } from "../batchrow.tsx";
import { NameFilter } from "../components/namefilter.tsx";
import { Loading } from "../components/notice.tsx";
import { NewRowsButton, Pager } from "../components/pager.tsx";
import { Chips } from "../components/search.tsx";
import { Table } from "../components/table.tsx";
import { Tabs } from "../components/tabs.tsx";
import { statesOf } from "../filter.ts";
import { shortCount } from "../format.ts";
import type { BatchOf } from "../gen/api.ts";
import { totals } from "../live.ts";
import { useList } from "../page.ts";
import { param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { RunsHeading } from "../runviews.tsx";

export function BatchesPage(): JSX.Element {
  const [state, name, workflowId] = [param("state"), param("name"), param("workflow")];
  const { states, wrong } = statesOf(state, ["running", "blocked", "succeeded", "failed", "cancelled", "skipped"]);
  const list = useList<BatchOf>(wrong ? "" : `batches ${state} ${name} ${workflowId}`, async (page, signal) => {
    const answer = await call("BatchService/List", { ...page, states, name, workflowId }, signal);
    return { rows: answer.batches ?? [], next: answer.nextPageToken ?? "", searchedBackTo: answer.searchedBackTo };
  }, (b) => `${b.workflowId}/${b.batch?.node}`);
  const tabs = [
    { value: "", label: "All" }, { value: "running", label: "Running", count: totals.value && name === "" && workflowId === "" ? shortCount(totals.value.batches) : undefined },
    { value: "blocked", label: "Waiting" }, { value: "succeeded", label: "Succeeded" }, { value: "failed", label: "Failed" },
    { value: "cancelled", label: "Cancelled" }, { value: "skipped", label: "Skipped" },
  ];
  const filtered = state !== "" || name !== "" || workflowId !== "" || param("page") !== "";
  return (
    <>
      <RunsHeading />
      <Tabs name="state" label="Batches by state" now={state} tabs={tabs} />
      <div class="row"><NameFilter value={name} label="Name of the batch" set={(v) => setQuery({ name: v, page: null })} /><NewRowsButton list={list} word="batch" words="batches" /></div>
      {workflowId ? <div class="row"><Chips tokens={[{ name: "workflow", value: workflowId }]} remove={() => setQuery({ workflow: null, page: null })} /></div> : null}
      <Loading of={list.read} wrong={wrong}>
        {() => (list.rows.length === 0 && !list.next ? (
          <div class="panel empty">
            {filtered ? (
              <>
                <h2>No batch matches</h2>
                <p>{[state && `state ${state}`, name && `name ${name}`, workflowId && `workflow ${workflowId}`].filter(Boolean).join(", ")}</p>
                <div class="row"><a class="button" href={withQuery({ state: null, name: null, workflow: null, page: null })}>Show all</a></div>
              </>
            ) : (
              <>
                <h2>No batches yet</h2>
                <p>A batch is a group of nodes in a workflow. It finishes when all its members have finished, and its continuations can then start. A batch can tolerate some failures.</p>
                <pre class="code" tabIndex={0} aria-label="A batch in Go">{`wf := heddle.NewWorkflow("campaign")
emails := wf.Batch("emails", heddle.BatchOptions{Tolerance: heddle.Percent(2)})
emails.AddAll(oneJobPerRecipient)
wf.Add(Report.Job(campaign)).After(emails.On(heddle.Finished))`}</pre>
              </>
            )}
          </div>
        ) : (
          <div class="panel">
            <Table label="Batches" columns={batchColumns()} rows={list.rows} id={(b) => `${b.workflowId}/${b.batch?.node}`} link={batchHref} />
            {list.rows.length === 0 ? <p class="body muted">No matches in this period; there may be older ones.</p> : null}
            <Pager list={list} csv="batches" />
          </div>
        ))}
      </Loading>
    </>
  );
}
