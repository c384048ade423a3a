import type { JSX } from "preact";
import { dismissalOf, historyOf, describeDeed, skipOf, type Stretch } from "../attempts.ts";
import { now } from "../clock.ts";
import { deedOf, noteOf } from "../deeds.ts";
import { clock, dateTime, duration } from "../format.ts";
import type { Event, Job } from "../gen/api.ts";
import { harmlessClass } from "../jobrow.tsx";
import { ErrorText } from "./failure.tsx";
import { stateIcons } from "../state.ts";
import { Drawing, Icon } from "./icon.tsx";
import { StateIcon } from "./state.tsx";
import { Ago } from "./time.tsx";

/** That a job was left out, or who dismissed or skipped it, when and why, in place of how long it ran. */
export function Dismissal({ job }: { job: Job }): JSX.Element | null {
  if (job.leftOut) return <p class="dismissal">Left out: this job is permanently excluded.</p>;
  const skip = skipOf(job);
  if (!job.dismissed && !skip) return null;
  const e = skip ?? dismissalOf(job);
  return <p class="dismissal">{skip ? "Skipped" : "Counted as succeeded"}{e?.author ? <> by <b>{e.author}</b></> : null}, <Ago at={job.finishedAt} />{e && noteOf(e) ? <>: {noteOf(e)}</> : null}</p>;
}

/** A job's life: each wait and each attempt with its length, as a strip and in words, and what people did to it. */
export function JobHistory({ job }: { job: Job }): JSX.Element {
  const all = historyOf(job);
  const list = all.flatMap((e) => e.stretch ?? []);
  const whole = Math.max(1, list.reduce((sum, s) => sum + (s.over ? 0 : lengthOf(s)), 0));
  if (all.length === 0) return <p class="muted">Nothing has happened yet.</p>;
  return (
    <div class={`stack ${harmlessClass(job) ?? ""}`}>
      <div class="strip" aria-hidden="true" hidden={job.kind?.startsWith("flow:")}>
        {list.map((s, i) => (s.over // it may be days, beside which nothing else would be seen
          ? <i key={i} title={s.what} />
          : <span key={i} class={s.waits ? "wait" : ""} data-state={s.state} title={s.what} style={{ flexGrow: String(lengthOf(s) / whole), flexBasis: "0" }} />))}
      </div>
      <ol class="history">
        {all.map((e, i) => (e.stretch ? <StretchLine key={i} s={e.stretch} name={`e${i}`} /> : <DeedLine key={i} job={job} e={e.deed} at={e.at} />))}
      </ol>
    </div>
  );
}

function lengthOf(s: Stretch): number {
  return Math.max(0, (s.to ?? now.value) - s.from);
}

function StretchLine({ s, name }: { s: Stretch; name: string }): JSX.Element {
  return (
    <li>
      {s.waits && s.to !== undefined ? <span class="badge wait"><Drawing path={stateIcons.scheduled} /></span> : <StateIcon state={s.state} />}
      <span class={s.waits ? "muted" : "what"}>{s.what}{s.worker ? <span class="muted"> on {s.worker}</span> : null}</span>
      <span class="num">{!s.untimed ? (s.to === s.from ? "<1 ms" : duration(lengthOf(s))) : s.worker && s.what.startsWith("Attempt") ? <span class="muted">unknown time</span> : null}</span>
      <span class="more muted num">
        <time dateTime={new Date(s.from).toISOString()}>{dateTime(s.from, true)}</time>
        {s.untimed ? null : s.to !== undefined ? <> to <time dateTime={new Date(s.to).toISOString()}>{clock(s.to, true)}</time></> : " until now"}
      </span>
      {s.error ? <div class="more"><ErrorText text={s.error} name={name} /></div> : null}
    </li>
  );
}

function DeedLine({ job, e, at }: { job: Job; e: Event; at: number }): JSX.Element {
  const { what, note } = describeDeed(job, e);
  return (
    <li>
      <span class="badge"><Icon name={deedOf(e)?.icon ?? "info"} /></span>
      <span class="what">{what}{e.author ? <span class="muted"> by {e.author}</span> : null}</span>
      <span />
      <time class="more muted num" dateTime={e.at}>{dateTime(at, true)}</time>
      {note ? <q class="more">{note}</q> : null}
    </li>
  );
}
