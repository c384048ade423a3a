import type { JSX } from "preact";
import { Loading } from "../components/notice.tsx";
import { NewRowsButton, Pager } from "../components/pager.tsx";
import { Table } from "../components/table.tsx";
import { Tabs } from "../components/tabs.tsx";
import { Ago, Took } from "../components/time.tsx";
import { statesOf } from "../filter.ts";
import { number } from "../format.ts";
import type { Operation } from "../gen/api.ts";
import { useList } from "../page.ts";
import { href, param } from "../router.ts";
import { bulkOf, progressOf, verb } from "../operations.ts";
import { call } from "../rpc.ts";
import { OperationBar } from "./bar.tsx";
import { OperationPage } from "./operation.tsx";
import { SectionHeading } from "../sections.tsx";

export function Page({ subpath }: { subpath?: string | undefined }): JSX.Element {
  return subpath ? <OperationPage key={subpath} id={subpath} /> : <OperationsPage />;
}

function OperationsPage(): JSX.Element {
  const state = param("state");
  const running = state === "running";
  const { wrong } = statesOf(state, ["running"]);
  const list = useList<Operation>(wrong ? "" : `operations ${running}`, async (page, signal) => {
    const answer = await call("OperationService/List", { ...page, running }, signal);
    return { rows: answer.operations ?? [], next: answer.nextPageToken ?? "" };
  }, (o) => o.id ?? "", 2000);
  return (
    <>
      <SectionHeading><NewRowsButton list={list} word="bulk action" /></SectionHeading>
      <Tabs name="state" label="Bulk actions" now={state} tabs={[{ value: "", label: "All" }, { value: "running", label: "Running" }]} />
      <Loading of={list.read} wrong={wrong}>
        {() => (list.rows.length === 0 && !list.next ? (
          <div class="panel empty">
            <h2>{running ? "No operation is running" : "No operations yet"}</h2>
            <p>An operation applies one action to many jobs. Select rows under <a href={href("/jobs")}>Jobs</a>, or all jobs that match a filter, and choose an action such as Retry, Move or Cancel. An operation works in chunks and can be stopped. Its record stays here.</p>
          </div>
        ) : (
          <div class="panel">
            <Table
              label="Bulk actions" rows={list.rows} id={(o) => o.id ?? ""} link={(o) => href(`/operations/${o.id}`)}
              columns={[
                { head: "Action", class: "bare", cell: (o) => <b>{verb(bulkOf(o))}</b> },
                { head: "State", class: "bare", cell: progressOf },
                { head: "Done", class: "num", cell: (o) => `${number(o.done ?? 0)} of ${number(o.total ?? 0)}${o.more ? "+" : ""}` },
                { head: "-Progress", class: "bare whole wide", cell: (o) => <OperationBar of={o} /> },
                { head: "By", class: "", cell: (o) => o.author },
                { head: "Started", class: "bare nowrap", cell: (o) => <Ago at={o.createdAt} /> },
                { head: "Took", class: "num", cell: (o) => <Took from={o.createdAt} to={o.finishedAt} /> },
                { head: "Note", class: "bare whole", cell: (o) => <span class="muted">{o.note}</span> },
              ]}
            />
            <Pager list={list} csv="operations" />
          </div>
        ))}
      </Loading>
    </>
  );
}
