// When a batch or a workflow will end, and which resources hold it back.
import type { JSX } from "preact";
import { roughDuration, timeLeft } from "../forecast.ts";
import { durationMillis, number, plural } from "../format.ts";
import type { BatchServiceForecastResponse, Hold } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { href } from "../router.ts";
import { call } from "../rpc.ts";
import { Fold } from "./fold.tsx";
import { Ago } from "./time.tsx";

type Forecast = BatchServiceForecastResponse | undefined;

/** Reads the forecast while the batch is open; 0 is the workflow. */
export function useForecast(workflowId: string, node: number, open: boolean): Forecast {
  const read = useLoad(open ? `forecast ${workflowId} ${node}` : "", (s) => call("BatchService/Forecast", { workflowId, node }, s), 5000);
  return open ? read.data : undefined;
}

export function TimeLeft({ of }: { of: Forecast }): JSX.Element | null {
  const text = timeLeft(of);
  return text ? <span class="num time-left" title={of?.unknown ? `No estimate: ${of.unknown}` : undefined}>{text}</span> : null;
}

function Held({ by, lead = "" }: { by: Hold; lead?: string }): JSX.Element {
  const least = durationMillis(by.least) ?? 0;
  return (
    <li>
      {lead}<a href={href("/limits", { prefix: by.resource ?? "" })} title={by.text}>{by.resource}</a>
      {by.closedUntil ? <> <span class="tag warn">closed</span> opens <Ago at={by.closedUntil} /></> : null}
      <span class="muted num"> · {plural(Number(by.jobs ?? 0), "job")} to start{least >= 5000 ? `, at least ${roughDuration(least, Math.floor)}` : ""}</span>
    </li>
  );
}

/** The resources that hold jobs back, the longest first. Beyond the first few they are folded. onlyNow omits those whose jobs are not due yet. */
export function Holds({ of, few, lead = "", onlyNow = false }: { of: Forecast; few: number; lead?: string; onlyNow?: boolean }): JSX.Element | null {
  const all = (of?.holds ?? []).filter((h) => !onlyNow || Number(h.due ?? 0) > 0 || h.closedUntil);
  if (all.length === 0) return null;
  const [total, rest] = [all.length === of?.holds?.length ? of.holdsTotal ?? all.length : all.length, all.slice(few)];
  return (
    <div class="holds">
      <ul aria-label="Resources that hold jobs back">{all.slice(0, few).map((h) => <Held key={h.resource} by={h} lead={lead} />)}</ul>
      {rest.length > 0 ? (
        <Fold name="holds" summary={`and ${plural(total - few, "more resource")}`}>
          <ul>{rest.map((h) => <Held key={h.resource} by={h} />)}</ul>
          {total > all.length ? <p class="muted">The first {number(all.length)} are shown.</p> : null}
        </Fold>
      ) : null}
    </div>
  );
}
