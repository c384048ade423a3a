import type { JSX } from "preact";
import { Icon } from "../components/icon.tsx";
import { NameFilter } from "../components/namefilter.tsx";
import { Loading } from "../components/notice.tsx";
import { Table, type Column } from "../components/table.tsx";
import { thisInstant } from "../clock.ts";
import { Export } from "../export.tsx";
import { token } from "../filter.ts";
import { duration, kindLabel, durationMillis, millis, number, plural } from "../format.ts";
import type { KindPeriod, KindStats } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { href, param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { SectionHeading } from "../sections.tsx";

const spans = [["", "5 minutes"], ["15", "15 minutes"], ["60", "Hour"]] as const;
const MAX_SHOWN_KINDS = 100;
/** The most kinds that the engine returns. */
const MAX_EXPORTED_KINDS = 500;

/** How many attempts of each kind ended lately and how long they took, beside an hour and a day earlier. */
export function Page(): JSX.Element {
  const [span, search] = [param("minutes"), param("name")];
  const minutes = Number(span) || 5;
  const read = useLoad(`kinds ${minutes} ${search}`, (signal) => call("StatsService/Kinds", { minutes, search, limit: MAX_SHOWN_KINDS }, signal), 10_000);
  return (
    <>
      <SectionHeading />
      <div class="row">
        <NameFilter value={search} set={(name) => setQuery({ name })} label="Filter kinds by name" />
        <span class="segments" role="group" aria-label="Length of the periods">
          {spans.map(([value, label]) => <a key={value} href={withQuery({ minutes: value })} aria-current={value === span ? "true" : undefined}>{label}</a>)}
        </span>
        <Export name="kinds" from={async (_, signal) => ({ rows: (await call("StatsService/Kinds", { minutes, search, limit: MAX_EXPORTED_KINDS }, signal)).kinds ?? [], next: "" })} />
      </div>
      <Loading of={read}>
        {({ kinds = [], more = 0 }) => (kinds.length === 0
          ? <div class="panel empty"><h2>{search ? "No kind matches" : "No attempts"}</h2><p class="muted">A kind is listed if one of its attempts ended in the last hour, or at this time yesterday.</p></div>
          : (
            <div class="panel">
              <Table label="Kinds" columns={columns(minutes)} rows={kinds} id={(k) => k.kind ?? ""} link={(k) => href("/jobs", { q: token("kind", k.kind) })} holds />
              <p class="pager muted">
                {more > 0 ? `${plural(more, "more kind")}: filter by name to see them. ` : ""}
                p50 is the median duration of an attempt, and p95 is the 95th percentile. Failures include attempts that are retried.
              </p>
            </div>
          ))}
      </Loading>
    </>
  );
}

function columns(minutes: number): Column<KindStats>[] {
  const each = (head: string, write: (p: KindPeriod) => string): Column<KindStats> => ({
    head, class: "num",
    cell: (k) => [k.now, k.hourEarlier, k.dayEarlier].map((p, i) => <div key={i} class={i > 0 ? "muted" : ""}>{p ? write(p) : "–"}</div>),
  });
  const time = (d: string | undefined): string => {
    const ms = durationMillis(d);
    return ms === undefined ? "–" : ms < 1 ? "< 1 ms" : duration(ms);
  };
  const failures = (p: KindPeriod): number => Number(p.failed ?? 0) + Number(p.retried ?? 0);
  return [
    { head: "Kind", class: "bare whole", cell: (k) => <><b>{kindLabel(k.kind)}</b>{k.slower ? <div class="slower"><Icon name="warning" /> {number(Math.round(k.slower))} times slower</div> : null}</> },
    { head: "When", class: "fit", cell: (k) => <><div>now</div><div class="muted">{earlier(k.hourEarlier, minutes)} earlier</div><div class="muted">1 day earlier</div></> },
    each("Attempts", (p) => number(failures(p) + Number(p.succeeded ?? 0) + Number(p.cancelled ?? 0))),
    each("Failures", (p) => number(failures(p))),
    each("Wait p50", (p) => time(p.waitP50)),
    each("Wait p95", (p) => time(p.waitP95)),
    each("Run p50", (p) => time(p.runP50)),
    each("Run p95", (p) => time(p.runP95)),
  ];
}

/** How much earlier the second period is: less than an hour if the kind had no attempts then. */
function earlier(p: KindPeriod | undefined, minutes: number): string {
  const by = Math.floor((thisInstant() - (millis(p?.from) ?? 0)) / 60_000) - minutes;
  return by > 60 - minutes ? "1 hour" : `${Math.max(by, 1)} min`;
}
