import type { JSX } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { isOperator } from "../access.ts";
import { toast } from "../components/toast.tsx";
import { Loading, Notice } from "../components/notice.tsx";
import { TimeInput } from "../components/timeinput.tsx";
import { Unserved } from "../components/unserved.tsx";
import { faultsOfSchedule, type Faults } from "../errtext.ts";
import { useSubject } from "../frame.tsx";
import type { Missed, Overlap, ScheduleView } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { go, href, param } from "../router.ts";
import { call, explain, RpcError } from "../rpc.ts";
import { localZone, shownZone } from "../zone.ts";
import { draftOf, emptyDraft, jobOf, scheduleOf, withJob, type Draft } from "./draft.ts";
import { scheduleHref } from "./fates.ts";
import { Field, useSettled } from "../components/field.tsx";
import { NextTimes, Crumbs, Warnings } from "./schedule.tsx";
import { missedWords, overlapWords } from "./words.ts";

export function NewSchedulePage(): JSX.Element {
  return <Form />;
}

/** Edits a schedule as it was when the page was opened. */
export function EditSchedulePage(): JSX.Element {
  const name = param("name");
  const read = useLoad(`edit ${name}`, (signal) => call("ScheduleService/Get", { name }, signal));
  const [first, setFirst] = useState<ScheduleView | undefined>(undefined);
  if (!first && read.data?.schedule && !read.stale) setFirst(read.data.schedule);
  return first ? <Form key={name} was={first} /> : <Loading of={read}>{() => null}</Loading>;
}

/** What the engine refuses because of what somebody else has done. */
const conflictFaults: Record<string, Faults> = {
  aborted: { "": "Somebody has changed this schedule since you opened the page; reload the page to see the change" },
  not_found: { "": "Somebody has deleted this schedule since you opened the page" },
  already_exists: { name: "There is a schedule of this name already" },
};

function Form({ was }: { was?: ScheduleView }): JSX.Element {
  const [d, setDraft] = useState<Draft>(() => (was ? draftOf(was.schedule ?? {}) : emptyDraft(localZone)));
  const [refusals, setRefusals] = useState<Faults>({});
  const [saving, setSaving] = useState(false);
  const { schedule, faults: own } = scheduleOf(d, was?.schedule);
  const { name = "", zone } = schedule;

  const asked = useSettled(d.cron.trim() ? JSON.stringify({ cron: schedule.cron, zone: schedule.zone, start: schedule.start, end: schedule.end }) : "");
  const preview = useLoad(asked, (signal) => call("ScheduleService/Preview", { schedule: JSON.parse(asked) }, signal));
  // Asked apart from the times, which are shown even while the work cannot be read.
  const whole = useSettled(d.cron.trim() ? JSON.stringify(schedule) : "");
  const checked = useLoad(whole && `warnings ${whole}`, (signal) => call("ScheduleService/Preview", { schedule: JSON.parse(whole), times: 1 }, signal));
  const faults: Faults = { ...(asked && preview.error ? faultsOfSchedule(preview.error.message) : {}), ...refusals, ...own };

  // What was refused gets the focus.
  const form = useRef<HTMLFormElement>(null);
  const refused = useRef(false);
  useEffect(() => {
    if (refused.current) form.current?.querySelector<HTMLElement>("[aria-invalid]")?.focus();
    refused.current = false;
  }, [refusals]);
  const refuse = (faults: Faults): void => {
    refused.current = true;
    setRefusals(faults);
  };

  const change = (part: Partial<Draft>): void => {
    setDraft({ ...d, ...part });
    setRefusals({});
  };
  const text = (field: keyof Draft) => ({ value: d[field], onInput: (e: { currentTarget: HTMLInputElement }) => change({ [field]: e.currentTarget.value }) });

  const save = async (): Promise<void> => {
    if (Object.keys(own).length > 0) return refuse({});
    setSaving(true);
    try {
      await call("ScheduleService/Put", { schedule, overwrite: true, version: was ? was.version : "new" });
      toast(`${was ? "Saved" : "Created"} ${name}`);
      go("/recurring/schedule", { name });
    } catch (e) {
      const code = e instanceof RpcError ? e.code : "";
      refuse(code in conflictFaults ? conflictFaults[code]! : faultsOfSchedule(explain(e)));
    } finally {
      setSaving(false);
    }
  };

  const faultsWithoutField = Object.entries(refusals).filter(([field]) => (field === "name" ? was : !(field in d) && !["kind", "queue", "args"].includes(field))).map(([field, text]) => (field ? `${field}: ${text}` : text));
  const zones = useMemo(() => <datalist id="zones">{["UTC", ...Intl.supportedValuesOf("timeZone")].map((z) => <option key={z} value={z} />)}</datalist>, []);
  const timeHint = `Date and time in ${shownZone(zone)}`;
  const title = was ? `Edit ${d.name}` : "New schedule";
  useSubject(title);
  const head = <><Crumbs name={was ? d.name : title} /><div class="heading"><h1>{title}</h1></div></>;
  if (!isOperator.value) return <>{head}<Notice kind="warn">You may look at schedules, but not change them.</Notice></>;
  return (
    <>
      {head}
      {was?.owner ? <Notice>This schedule belongs to {was.owner}. Your changes stay until {was.owner} applies another version of it.</Notice> : null}
      <form ref={form} class="columns side" onSubmit={(e) => { e.preventDefault(); void save(); }} noValidate>
        <div class="stack">
          <section class="panel" aria-labelledby="when">
            <header><h2 id="when">When it runs</h2></header>
            <div class="body fields">
              {was ? null : <Field label="Name" fault={faults["name"]}><input {...text("name")} autoFocus autocomplete="off" maxLength={200} /></Field>}
              <Field label="Cron expression" fault={faults["cron"]} hint="Minute, hour, day, month, weekday; or @daily, @every 90m"><input class="mono" {...text("cron")} placeholder="30 2 * * 1-5" spellcheck={false} autocomplete="off" autocapitalize="off" /></Field>
              <Field label="Time zone" fault={faults["zone"]} hint="UTC if empty"><input {...text("zone")} list="zones" spellcheck={false} autocomplete="off" /></Field>
              <Field label="Not before" fault={faults["start"]} hint={timeHint}><TimeInput value={d.start} set={(start) => change({ start })} /></Field>
              <Field label="Ends at" fault={faults["end"]} hint={timeHint}><TimeInput value={d.end} set={(end) => change({ end })} /></Field>
              <Field label="Jitter" fault={faults["jitter"]} hint="Maximum added delay, such as 5m"><input {...text("jitter")} /></Field>
              {zones}
            </div>
          </section>
          <WorkFields work={d.work} isFlow={Boolean(schedule.work?.flow)} faults={faults} change={(work) => change({ work })} />
          <section class="panel" aria-labelledby="trouble">
            <header><h2 id="trouble">If it cannot run in time</h2></header>
            <div class="body fields">
              <Field label="If an earlier run is still going" fault={faults["overlap"]}>
                <select value={d.overlap} onChange={(e) => change({ overlap: e.currentTarget.value as Overlap })}>{options(overlapWords)}</select>
              </Field>
              {d.overlap === "OVERLAP_QUEUE" ? <Field label="Occurrences that can wait" fault={faults["queueMax"]} hint={d.missed === "MISSED_ALL" ? "If empty: 1, and all missed occurrences" : "1 if empty"}><input inputMode="numeric" {...text("queueMax")} /></Field> : null}
              <Field label="If no engine was running" fault={faults["missed"]}>
                <select value={d.missed} onChange={(e) => change({ missed: e.currentTarget.value as Missed })}>{options(missedWords)}</select>
              </Field>
              <Field label="Start within" fault={faults["startWithin"]} hint="How late a run may start, such as 2h"><input {...text("startWithin")} /></Field>
            </div>
          </section>
          <Warnings all={whole && !checked.error ? checked.data?.warnings : undefined} />
          {faultsWithoutField.map((text) => <Notice key={text} kind="error">{text}</Notice>)}
          <div class="row">
            <button type="submit" class="primary" disabled={saving}>{was ? "Save" : "Create schedule"}</button>
            <a class="button" href={was ? scheduleHref(d.name) : href("/recurring")}>Cancel</a>
          </div>
        </div>
        <section class="panel preview" aria-labelledby="preview">
          <header><h2 id="preview">Next occurrences</h2><span class="muted">{zone || "UTC"}</span></header>
          {asked && preview.data && !preview.error ? (
            <div class={preview.stale ? "faded" : ""}>
              <p class="body"><b role="status">{preview.data.words}</b></p>
              <NextTimes next={preview.data.next} zone={zone} none="It would never run." />
            </div>
          ) : <p class="body muted">{d.cron.trim() ? "The expression, the zone or the dates need a correction." : "Write an expression to see when it runs."}</p>}
        </section>
      </form>
    </>
  );
}

function options(words: Record<string, string>): JSX.Element[] {
  return Object.entries(words).filter(([value]) => !value.endsWith("UNSPECIFIED")).map(([value, label]) => <option key={value} value={value}>{label}</option>);
}

/** The work: a job or flow by kind and arguments, or anything as JSON. */
function WorkFields({ work, isFlow, faults, change }: { work: string; isFlow: boolean; faults: Faults; change: (work: string) => void }): JSX.Element {
  const job = jobOf(work);
  const kind = String(job?.kind ?? "").trim();
  const [json, setJson] = useState(!job);
  return (
    <section class="panel" aria-labelledby="does">
      <header>
        <h2 id="does">What it does</h2>
        <label class="row"><input type="radio" name="form" checked={!json} disabled={!job} onChange={() => setJson(false)} />{isFlow ? "A flow" : "A job"}</label>
        <label class="row"><input type="radio" name="form" checked={json} onChange={() => setJson(true)} />A workflow, as JSON</label>
      </header>
      <div class="body fields">
        {json || !job ? (
          <Field label="Submission" fault={faults["work"] ?? faults["kind"] ?? faults["queue"] ?? faults["args"]} hint={'{"name": "ping", "graph": {"nodes": [{"name": "first", "job": {"kind": "http", "argsJson": "…"}}]}}'}>
            <textarea class="mono" rows={16} value={work} onInput={(e) => change(e.currentTarget.value)} spellcheck={false} />
          </Field>
        ) : (
          <>
            <Field label="Kind" fault={faults["kind"]}><input value={job.kind ?? ""} onInput={(e) => change(withJob(work, { kind: e.currentTarget.value }))} list={isFlow ? undefined : "kinds"} autocomplete="off" /></Field>
            <Field label="Queue" fault={faults["queue"]} hint="default if empty"><input value={job.queue ?? ""} onInput={(e) => change(withJob(work, { queue: e.currentTarget.value || undefined }))} list="queues" autocomplete="off" /></Field>
            <Field label="Arguments, as JSON" fault={faults["args"] ?? faults["work"]} hint={job.args ? "The stored arguments are not JSON. They are kept if this stays empty." : undefined}><textarea class="mono" rows={6} value={job.argsJson ?? ""} onInput={(e) => change(withJob(work, { argsJson: e.currentTarget.value || undefined }))} spellcheck={false} /></Field>
          </>
        )}
      </div>
      {job && !json ? <Unserved kind={kind && isFlow ? `flow:${kind}` : kind} queue={String(job.queue ?? "").trim()} /> : null}
    </section>
  );
}
