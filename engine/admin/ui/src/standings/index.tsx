// The kinds of flows, each with how many of its flows are open or need somebody.
import type { JSX } from "preact";
import { Loading } from "../components/notice.tsx";
import { Table, type Column } from "../components/table.tsx";
import { Took } from "../components/time.tsx";
import { token } from "../filter.ts";
import { count } from "../format.ts";
import type { Count, FlowKindStandings } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { href, param } from "../router.ts";
import { call } from "../rpc.ts";
import { SectionHeading } from "../sections.tsx";
import { flowKindName } from "../standing.ts";
import { KindPage } from "./kind.tsx";

export function Page(): JSX.Element {
  const kind = flowKindName(param("kind"));
  return kind ? <KindPage key={kind} kind={kind} /> : <Kinds />;
}

function Kinds(): JSX.Element {
  const read = useLoad("flow kinds", (signal) => call("FlowService/Standings", {}, signal), 5000);
  return (
    <>
      <SectionHeading />
      <Loading of={read}>
        {({ kinds = [] }) => (kinds.length === 0 ? (
          <div class="panel empty">
            <h2>No flows yet</h2>
            <p>A flow is a workflow that is written as one function. While flows are open, this page says at which call they wait, since when, and why.</p>
          </div>
        ) : (
          <>
            <p class="muted">Choose a kind to see at which calls its flows wait. Each single flow is under <a href={href("/workflows")}>All runs</a>.</p>
            <div class="panel">
              <Table label="Kinds of flows" columns={columns} rows={kinds} id={(k) => k.kind ?? ""} link={(k) => href("/flows", { kind: flowKindName(k.kind) })} />
            </div>
          </>
        ))}
      </Loading>
    </>
  );
}

/** A count of flows that need a look, which leads to their list. */
function problemLink(k: FlowKindStandings, n: Count | undefined, search: string, tagClass: string): JSX.Element | null {
  return Number(n?.n ?? 0) > 0 ? <a class={`tag ${tagClass}`} href={href("/jobs", { q: `${token("kind", k.kind)} ${search}` })}>{count(n)}</a> : null;
}

const columns: Column<FlowKindStandings>[] = [
  { head: "Kind", class: "bare whole wide", cell: (k) => <b>{flowKindName(k.kind)}</b> },
  { head: "Open", class: "num", cell: (k) => count(k.open) },
  { head: "Stuck", class: "num", cell: (k) => problemLink(k, k.stuck, "problem:stuck", "danger") },
  { head: "Undoing", class: "num", cell: (k) => problemLink(k, k.undoing, "undo:running", "warn") },
  { head: "Not undone", class: "num", cell: (k) => problemLink(k, k.openMarks, "problem:mark", "danger") },
  { head: "Longest at one call", class: "num", cell: (k) => (k.oldest ? <Took from={k.oldest} /> : null) },
];
