// One kind of flows: its calls in their usual order, with how many flows stand at each, for how long, and why.
import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { Loading } from "../components/notice.tsx";
import { Share } from "../components/progress.tsx";
import { StateIcon } from "../components/state.tsx";
import { Table, type Column } from "../components/table.tsx";
import { Took } from "../components/time.tsx";
import { token } from "../filter.ts";
import { count } from "../format.ts";
import { useSubject } from "../frame.tsx";
import type { StandingRow } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { href, param, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { Flows } from "./flows.tsx";
import { flowsIn, iconOf, keyOf, placeOf, reasonOf } from "./words.ts";

export function KindPage({ kind }: { kind: string }): JSX.Element {
  const read = useLoad(`standings ${kind}`, async (signal) => (await call("FlowService/Standings", { kind }, signal)).kinds?.[0] ?? {}, 3000);
  const rows = read.data?.rows ?? [];
  // When the last flow has left the selected row, the row is gone, but its panel stays to say so.
  const lastSelected = useRef<StandingRow | undefined>(undefined);
  const selected = [...rows, ...(lastSelected.current ? [{ ...lastSelected.current, flows: {} }] : [])].find((r) => keyOf(r) === param("row"));
  lastSelected.current = selected;
  useSubject(kind);
  return (
    <>
      <nav aria-label="Breadcrumbs"><ol class="crumbs"><li><a href={href("/flows")}>Flows by kind</a></li><li>{kind}</li></ol></nav>
      <div class="heading">
        <h1>{kind}</h1>
        {read.data ? <span class="muted num">{count(read.data.open)} open</span> : null}
        <div class="aside"><a class="button" href={href("/jobs", { q: token("kind", `flow:${kind}`) })}>All flows of this kind</a></div>
      </div>
      <Loading of={read}>
        {() => (rows.length === 0 ? <div class="panel empty"><h2>No flow of this kind is open</h2><p class="muted">There are no unresolved compensation problems either.</p></div> : (
          <section class="panel standings" aria-labelledby="standings">
            <header><h2 id="standings">Where its flows are</h2><span class="muted">Select a row to list its flows, and to act on all of them.</span></header>
            <Table
              label="Calls" columns={columnsOf(rows)} rows={rows} id={keyOf} now={(r) => r === selected} holds
              link={(r) => withQuery({ row: r === selected ? null : keyOf(r), page: null })}
            />
          </section>
        ))}
      </Loading>
      {selected ? <Flows key={keyOf(selected)} row={selected} /> : null}
    </>
  );
}

function columnsOf(rows: StandingRow[]): Column<StandingRow>[] {
  const largestCount = Math.max(1, ...rows.map(flowsIn));
  const ifAny = (cell: (r: StandingRow) => JSX.Element | string) => (r: StandingRow) => (flowsIn(r) > 0 ? cell(r) : null);
  return [
    { head: "At", class: "bare whole standing-at", cell: (r) => <Place row={r} /> },
    { head: "Waiting for", class: "whole wide", cell: ifAny((r) => <>{reasonOf(r)}{r.standing?.error ? <span class="error-line mono">{r.standing.error}</span> : null}</>) },
    { head: "Flows", class: "num fit", cell: ifAny((r) => <b>{count(r.flows)}</b>) },
    { head: "-Share", class: "bare whole standing-share", cell: ifAny((r) => <Share of={flowsIn(r) / largestCount} />) },
    { head: "Longest", class: "num fit", cell: ifAny((r) => <Took from={r.standing?.since ?? r.endedAt} />) },
  ];
}

function Place({ row }: { row: StandingRow }): JSX.Element {
  if (flowsIn(row) === 0) return <span class="flow-row muted"><i class="standing-dot" />{placeOf(row)}</span>;
  return <span class="flow-row"><StateIcon state={iconOf(row)} /><b>{placeOf(row)}</b></span>;
}
