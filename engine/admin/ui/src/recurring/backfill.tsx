import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { perform } from "../perform.ts";
import { Dialog } from "../components/dialog.tsx";
import { TimeInput } from "../components/timeinput.tsx";
import { faultsOf, type Faults } from "../errtext.ts";
import { timestampOf, timeText } from "../form.ts";
import { plural } from "../format.ts";
import type { ScheduleServiceBackfillRequest } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { call } from "../rpc.ts";
import { shownZone } from "../zone.ts";
import { Field, useSettled } from "../components/field.tsx";

/** Past times, in milliseconds. */
export interface PastSpan { from: number; to?: number }

/** Asks which past times are to run, and says how many they are before any starts. */
export function Backfill({ name, zone, past, close }: { name: string; zone: string | undefined; past: PastSpan; close: () => void }): JSX.Element {
  const [from, setFrom] = useState(timeText(zone, past.from));
  const [to, setTo] = useState(timeText(zone, past.to));
  const [mayOverlap, setMayOverlap] = useState(false);
  const [includeCovered, setIncludeCovered] = useState(false);
  const own: Faults = {};
  const request: ScheduleServiceBackfillRequest = {
    name, from: timestampOf(zone, from, "from", own), to: timestampOf(zone, to, "to", own),
    overlap: mayOverlap ? "OVERLAP_ALLOW" : "OVERLAP_QUEUE", ...(includeCovered && { includeCovered }),
  };
  const asked = JSON.stringify({ ...request, dryRun: true });
  const key = useSettled(asked);
  const count = useLoad(key, (signal) => call("ScheduleService/Backfill", JSON.parse(key) as ScheduleServiceBackfillRequest, signal));
  const isValid = Object.keys(own).length === 0;
  const isCounted = isValid && key === asked && !count.stale && !count.error && !count.loading;
  const times = count.data?.times ?? 0;
  const faults = { ...(count.error ? faultsOf(count.error.message) : {}), ...own };
  const start = async (): Promise<void> => {
    if (await perform(() => call("ScheduleService/Backfill", request), (a) => (a.times ? `${plural(a.times, "time")} of ${name} will start` : { warning: "Nothing was started: no occurrence is left in this range" }))) close();
  };
  return (
    <Dialog title={`Backfill ${name}`} close={close}>
      <form method="dialog" class="stack" onSubmit={(e) => { e.preventDefault(); if (isCounted && times > 0) void start(); }}>
        <p>Starts past occurrences that did not run, oldest first. Occurrences that already ran are skipped. The time zone is {shownZone(zone)}.</p>
        <Field label="From" fault={faults["from"]}><TimeInput value={from} set={setFrom} autoFocus /></Field>
        <Field label="Until, or until now if empty" fault={faults["to"]}><TimeInput value={to} set={setTo} /></Field>
        <label class="row"><input type="checkbox" checked={mayOverlap} onChange={(e) => setMayOverlap(e.currentTarget.checked)} /><span class="grow">Run them concurrently instead of sequentially</span></label>
        <label class="row"><input type="checkbox" checked={includeCovered} onChange={(e) => setIncludeCovered(e.currentTarget.checked)} /><span class="grow">Include covered occurrences, and process their time again</span></label>
        <p role="status"><b>{faults[""] ?? (count.error || !isValid ? "" : !isCounted ? "Counting…" : times === 0 ? "There are no occurrences to start." : `${plural(times, "run")} will start.`)}</b></p>
        <div class="row actions">
          <button type="button" onClick={close}>Back</button>
          <button type="submit" class="primary" disabled={!isCounted || times === 0}>{isCounted && times > 0 ? `Start ${plural(times, "run")}` : "Start"}</button>
        </div>
      </form>
    </Dialog>
  );
}
