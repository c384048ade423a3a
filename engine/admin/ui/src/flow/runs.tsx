// The runs of a chain, which are the history of its flow.
import type { JSX } from "preact";
import { Loading } from "../components/notice.tsx";
import { NewRowsButton, Pager } from "../components/pager.tsx";
import { Table } from "../components/table.tsx";
import { At, ExecutionTime } from "../components/time.tsx";
import { FlowState } from "../flowrow.tsx";
import { shortId } from "../format.ts";
import type { Workflow } from "../gen/api.ts";
import { useList } from "../page.ts";
import { call } from "../rpc.ts";
import { workflowHref } from "../workflowrow.tsx";

export function Runs({ id }: { id: string }): JSX.Element {
  const list = useList<Workflow>(`runs ${id}`, async (page, signal) => {
    const answer = await call("FlowService/Runs", { ...page, workflowId: id }, signal);
    return { rows: answer.runs ?? [], next: answer.nextPageToken ?? "" };
  }, (w) => w.id ?? "");
  const name = (w: Workflow): JSX.Element => (
    <><b>{w.liveRun ? "Earlier run" : "Live run"}</b> <span class="muted mono">{shortId(w.id ?? "")}</span> {w.id === id ? <span class="tag">this one</span> : null}</>
  );
  return (
    <>
      <NewRowsButton list={list} word="run" over />
      <Loading of={list.read}>
        {() => (
          <div class="panel">
            <Table
              label="Runs" rows={list.rows} id={(w) => w.id ?? ""} link={workflowHref} now={(w) => w.id === id}
              columns={[
                { head: "Run", class: "bare whole", cell: name },
                { head: "State", class: "bare", cell: (w) => <FlowState of={w} /> },
                { head: "Started", class: "", cell: (w) => <At at={w.createdAt} /> },
                { head: "Took", class: "num", cell: (w) => <ExecutionTime of={w} /> },
              ]}
            />
            <Pager list={list} csv="runs" />
          </div>
        )}
      </Loading>
    </>
  );
}
