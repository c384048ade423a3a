import type { JSX } from "preact";
import { isOperator } from "../access.ts";
import { firstLine } from "../components/failure.tsx";
import { Loading } from "../components/notice.tsx";
import { NewRowsButton, Pager } from "../components/pager.tsx";
import { StateBadge } from "../components/state.tsx";
import { Table, type Column } from "../components/table.tsx";
import { Tabs } from "../components/tabs.tsx";
import { millis, shortId } from "../format.ts";
import type { Fire } from "../gen/api.ts";
import { useList } from "../page.ts";
import { href, param, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import type { PastSpan } from "./backfill.tsx";
import { fateName, fateOf, fates, fireId, lateness, outcomeOf, timesOf } from "./fates.ts";
import { FateBadge, When } from "./parts.tsx";

/** What became of the times of a schedule, newest first. */
export function FireRecord({ name, zone, backfill }: { name: string; zone: string | undefined; backfill: (past: PastSpan) => void }): JSX.Element {
  const only = param("fate");
  const fate = fateOf(only);
  const wrong = only && !fate ? `"${only}" is not a status of this list; choose one of the tabs` : undefined;
  const list = useList<Fire>(wrong ? "" : `fires ${name} ${only}`, async (page, signal) => {
    const a = await call("ScheduleService/Runs", { ...page, name, fates: fate ? [fate] : [] }, signal);
    return { rows: a.fires ?? [], next: a.nextPageToken ?? "" };
  }, fireId, 2500);
  const columns: Column<Fire>[] = [
    { head: "Time", class: "bare", cell: (f) => <Times f={f} zone={zone} /> },
    { head: "Status", class: "bare", cell: (f) => <FateBadge fate={f.fate} /> },
    { head: "Outcome", class: "bare", cell: (f) => (f.state ? <><StateBadge state={outcomeOf(f).colour}>{outcomeOf(f).word}</StateBadge>{f.outOfDate ? <> <span class="tag warn">out of date</span></> : null}</> : null) },
    { head: "Late", class: "num", cell: (f) => lateness(f) || null },
    { head: "Run", cell: (f) => (f.workflowId ? <a class="mono" href={href(`/workflows/${f.workflowId}`)}>{shortId(f.workflowId)}</a> : null) },
    { head: "Reason", class: "bare whole", cell: (f) => (f.error ? <span class="error-line mono">{firstLine(f.error)}</span> : f.reason || null) },
    ...(isOperator.value ? [{ head: "-Actions", class: "bare fit", cell: (f: Fire) => (canBackfill(f) ? <div class="row"><button type="button" class="small" aria-label={`Backfill ${timesOf(f, zone)}`} onClick={() => backfill(pastOf(f))}>Backfill</button></div> : null) }] : []),
  ];
  return (
    <section class="panel" aria-labelledby="record">
      <header><h2 id="record">Runs</h2><NewRowsButton list={list} word="time" /></header>
      <Tabs name="fate" label="Runs by status" now={only} tabs={[{ value: "", label: "All" }, ...Object.keys(fates).map((f) => ({ value: f, label: <FateBadge fate={fateOf(f)} /> }))]} />
      <Loading of={list.read} wrong={wrong}>
        {() => (list.rows.length === 0 && !list.next
          ? <p class="body muted">{only ? <>No occurrence {fate === "FATE_FAILED" ? "failed to start" : `was ${only}`}. <a href={withQuery({ fate: null, page: null })}>Show all</a></> : "It has not run yet."}</p>
          : <div><Table label="Times" columns={columns} rows={list.rows} id={fireId} /><Pager list={list} csv={name} /></div>)}
      </Loading>
    </section>
  );
}

function Times({ f, zone }: { f: Fire; zone: string | undefined }): JSX.Element {
  return (
    <>
      {Number(f.times ?? 1) > 1 ? <span>{timesOf(f, zone)}</span> : <When at={f.at} zone={zone} weekday />}
      {f.triggered ? <> <span class="tag">by hand</span></> : f.backfilled ? <> <span class="tag">backfill</span></> : null}
    </>
  );
}

/** Whether a time did not run, and still can. */
function canBackfill(f: Fire): boolean {
  return !f.triggered && ["skipped", "missed", "failed"].includes(fateName(f.fate));
}

function pastOf(f: Fire): PastSpan {
  const at = millis(f.at) ?? 0;
  return { from: millis(f.since) ?? at, to: at + 1000 };
}
