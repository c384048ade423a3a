import type { JSX } from "preact";
import { now } from "../clock.ts";
import { Loading } from "../components/notice.tsx";
import { NewRowsButton, Pager } from "../components/pager.tsx";
import { Table, type Column } from "../components/table.tsx";
import { millis, relative } from "../format.ts";
import type { Fire, ScheduleView } from "../gen/api.ts";
import { useList } from "../page.ts";
import { param, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { scheduleHref, timesOf } from "./fates.ts";
import { OutcomeBadge, Paused, Strip, When, Words } from "./parts.tsx";

const columns: Column<ScheduleView>[] = [
  { head: "Schedule", class: "bare whole", cell: (v) => <><b>{v.schedule?.name}</b> <Paused of={v} />{v.blocked ? <span class="tag warn" title={v.blocked}>blocked by a retry</span> : null}</> },
  { head: "Runs", class: "bare whole", cell: (v) => <><Words of={v} /> <code class="below muted">{v.schedule?.cron}</code></> },
  { head: "Next", cell: (v) => <Next of={v} /> },
  { head: "Last", class: "whole", cell: (v) => (v.fires?.[0] ? <Last fire={v.fires[0]} zone={v.schedule?.zone} /> : <span class="muted">never</span>) },
  { head: "Latest times", class: "bare whole latest", cell: (v) => <Strip of={v} /> },
  { head: "Owner", class: "long roomy", cell: (v) => (v.owner ? <a href={withQuery({ owner: v.owner, page: null })}>{v.owner}</a> : null) },
];

function Next({ of }: { of: ScheduleView }): JSX.Element {
  const at = of.next?.[0]?.at;
  if (!at) return <span class="muted">{of.pausedAt ? "paused" : "none"}</span>;
  return <><When at={at} zone={of.schedule?.zone} /> <span class="below muted nowrap">{relative(millis(at) ?? 0, now.value)}</span></>;
}

/** The newest time: how it went, and why. */
function Last({ fire, zone }: { fire: Fire; zone: string | undefined }): JSX.Element {
  return (
    <>
      <OutcomeBadge of={fire} /> <When at={fire.at} zone={zone} />
      {fire.reason ? <span class="muted lines" title={`${timesOf(fire, zone)}: ${fire.reason}`}>{fire.reason}</span> : null}
    </>
  );
}

/** Schedules by name, with what became of their latest times. */
export function ScheduleList({ search, owner }: { search: string; owner: string }): JSX.Element {
  const list = useList<ScheduleView>(`schedules ${search}\n${owner}`, async (page, signal) => {
    const a = await call("ScheduleService/List", { ...page, search, owner }, signal);
    return { rows: a.schedules ?? [], next: a.nextPageToken ?? "" };
  }, (v) => v.schedule?.name ?? "", 5000, "all");
  return (
    <Loading of={list.read}>
      {() => (list.rows.length === 0 && list.fresh === 0 ? (search || owner || param("page") ? <Nothing /> : <NoSchedulesYet />) : (
        <>
          <NewRowsButton list={list} word="schedule" over />
          <div class="panel">
            <Table label="Schedules" columns={columns} rows={list.rows} id={(v) => v.schedule?.name ?? ""} link={(v) => scheduleHref(v.schedule?.name)} />
            <Pager list={list} csv="schedules" words={["First", "Previous", "Next"]} />
          </div>
        </>
      ))}
    </Loading>
  );
}

function Nothing(): JSX.Element {
  return (
    <div class="panel empty">
      <h2>No schedule matches</h2>
      <div class="row"><a class="button" href={withQuery({ name: null, owner: null, page: null })}>Show all</a></div>
    </div>
  );
}

function NoSchedulesYet(): JSX.Element {
  return (
    <div class="panel empty">
      <h2>No schedules yet</h2>
      <p>A schedule starts a job or a workflow at recurring times, and records the status of each occurrence. Create one here, or have your program register it at startup:</p>
      <pre class="code" tabIndex={0} aria-label="A schedule in Go">{`err := c.PutSchedule(ctx, heddle.Schedule{
	Name: "close-books",
	Cron: "30 2 * * *",
	Zone: "Europe/Berlin",
	Work: CloseBooks.Job(args),
})`}</pre>
    </div>
  );
}
