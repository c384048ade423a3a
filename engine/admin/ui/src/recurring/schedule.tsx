import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { isOperator, me } from "../access.ts";
import { now, thisInstant } from "../clock.ts";
import { ActionBar, More } from "../components/actions.tsx";
import { JsonView } from "../components/json.tsx";
import { Loading, Notice } from "../components/notice.tsx";
import { Ago, At } from "../components/time.tsx";
import { duration, durationMillis, millis, number, plural, relative, shortId } from "../format.ts";
import { warningOfSchedule } from "../errtext.ts";
import { useSubject } from "../frame.tsx";
import type { NextTime, Schedule, ScheduleView } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { href, param } from "../router.ts";
import { call } from "../rpc.ts";
import { scheduleActions, stopBackfill } from "./actions.ts";
import { Backfill, type PastSpan } from "./backfill.tsx";
import { legible } from "./draft.ts";
import { Paused, When, Words } from "./parts.tsx";
import { FireRecord } from "./record.tsx";
import { missedWords, overlapWords } from "./words.ts";

const DAY_MS = 86_400_000;

/** One schedule: what it is, when it runs next, and what became of all its times. */
export function SchedulePage(): JSX.Element {
  const name = param("name");
  return <ScheduleDetails key={name} name={name} />;
}

function ScheduleDetails({ name }: { name: string }): JSX.Element {
  const isLarge = useRef(false); // then it is read less often
  const read = useLoad(`schedule ${name}`, async (signal) => {
    const v = (await call("ScheduleService/Get", { name }, signal)).schedule ?? {};
    isLarge.current = (v.schedule?.work?.graph?.nodes ?? []).length > 500;
    return v;
  }, isLarge.current ? 30_000 : 2000);
  const [past, setPast] = useState<PastSpan | undefined>(undefined);
  useSubject(name);
  return (
    <Loading of={read}>
      {(v) => {
        const s = v.schedule ?? {};
        const actions = scheduleActions(v, () => setPast({ from: thisInstant() - DAY_MS }));
        return (
          <>
            <Crumbs name={name} />
            <div class="heading">
              <h1>{name}</h1>
              <Paused of={v} />
              <div class="aside row">
                <a class="button" href={href("/recurring/history", { name })}>History</a>
                <ActionBar actions={actions.filter((a) => !a.effect)} label={`Actions on ${name}`} />
                {actions.length > 0 ? <More actions={actions.filter((a) => a.effect)} size="" /> : null}
              </div>
            </div>
            {v.pausedAt ? <Notice kind="warn">Paused <Ago at={v.pausedAt} />{v.pausedBy ? <> by <b>{v.pausedBy}</b></> : null}: nothing starts until it is resumed.{v.pauseNote ? <q class="below">{v.pauseNote}</q> : null}</Notice> : null}
            {v.blocked ? <Notice kind="warn"><b>Blocked:</b> {v.blocked}</Notice> : null}
            {v.backfillLeft ? (
              <Notice>
                <div class="row">
                  <span class="grow"><b>Backfill:</b> {plural(v.backfillLeft, "run")} left to start, from <When at={v.backfillNext} zone={s.zone} /> to <When at={v.backfillLast} zone={s.zone} />.</span>
                  {isOperator.value ? <button type="button" class="small" onClick={() => void stopBackfill(name)}>Stop backfill</button> : null}
                </div>
              </Notice>
            ) : null}
            <Warnings all={v.warnings} />
            <div class="columns side">
              <FireRecord name={name} zone={s.zone} backfill={setPast} />
              <div class="stack">
                <section class="panel" aria-labelledby="next"><header><h2 id="next">Next occurrences</h2><span class="muted">{s.zone || "UTC"}</span></header><NextTimes next={v.next} zone={s.zone} none={v.pausedAt ? "None while it is paused." : "None: the schedule has ended."} /></section>
                <section class="panel" aria-labelledby="settings"><header><h2 id="settings">Settings</h2></header><div class="body"><Settings v={v} s={s} /></div></section>
                <Work s={s} />
              </div>
            </div>
            {past ? <Backfill name={name} zone={s.zone} past={past} close={() => setPast(undefined)} /> : null}
          </>
        );
      }}
    </Loading>
  );
}

export function Crumbs({ name }: { name: string }): JSX.Element {
  return <nav aria-label="Breadcrumbs"><ol class="crumbs"><li><a href={href("/recurring")}>Schedules</a></li><li>{name}</li></ol></nav>;
}

/** Where a schedule does something else than it seems to say. */
export function Warnings({ all }: { all: string[] | undefined }): JSX.Element {
  return <>{(all ?? []).map((text) => <Notice key={text} kind="warn">{warningOfSchedule(text)}</Notice>)}</>;
}

/** Times to come. */
export function NextTimes({ next, zone, none }: { next: NextTime[] | undefined; zone: string | undefined; none: string }): JSX.Element {
  if (!next?.length) return <p class="body muted">{none}</p>;
  return (
    <ol class="list">
      {next.map((n) => (
        <li key={n.at}>
          <When at={n.at} zone={zone} weekday />
          {n.moved ? <span class="tag warn" title="Moved: a clock change, such as daylight saving time, skips the scheduled time">clock change</span> : null}
          <span class="grow" />
          <span class="muted nowrap num">{relative(millis(n.at) ?? 0, now.value)}</span>
        </li>
      ))}
    </ol>
  );
}

function Settings({ v, s }: { v: ScheduleView; s: Schedule }): JSX.Element {
  return (
    <dl class="facts">
      <dt>Runs</dt><dd><Words of={v} /> <code class="below">{s.cron}</code></dd>
      {s.start ? <><dt>From</dt><dd><When at={s.start} zone={s.zone} /></dd></> : null}
      {s.end ? <><dt>Until</dt><dd><When at={s.end} zone={s.zone} /></dd></> : null}
      <dt>If a run is still going</dt><dd>{overlapWords[s.overlap ?? "OVERLAP_UNSPECIFIED"]}{(s.overlap ?? "OVERLAP_QUEUE") === "OVERLAP_QUEUE" ? `; at most ${plural(s.queueMax || 1, "occurrence")} can wait${!s.queueMax && s.missed === "MISSED_ALL" ? ", besides missed ones" : ""}` : ""}</dd>
      <dt>If no engine was running</dt><dd>{missedWords[s.missed ?? "MISSED_UNSPECIFIED"]}</dd>
      {s.startWithin ? <><dt>Starts within</dt><dd>{duration(durationMillis(s.startWithin))}, or not at all</dd></> : null}
      {s.jitter ? <><dt>Jitter</dt><dd>up to {duration(durationMillis(s.jitter))}</dd></> : null}
      {v.running?.length ? <><dt>Running now</dt><dd class="row">{v.running.slice(0, 20).map((id) => <a key={id} class="mono" href={href(`/workflows/${id}`)}>{shortId(id)}</a>)}{v.running.length > 20 ? <span class="muted">and {number(v.running.length - 20)} more</span> : null}</dd></> : null}
      {v.waiting ? <><dt>Waiting</dt><dd>{plural(v.waiting, "time")}</dd></> : null}
      {v.owner ? <><dt>Owner</dt><dd><a href={href("/recurring", { owner: v.owner })}>{v.owner}</a></dd></> : null}
      <dt>Created</dt><dd><At at={v.createdAt} /></dd>
      {v.changedAt !== v.createdAt ? <><dt>Changed</dt><dd><At at={v.changedAt} /></dd></> : null}
    </dl>
  );
}

/** What each run does, as one would submit it. */
function Work({ s }: { s: Schedule }): JSX.Element {
  const { flow, job = flow, ...work } = legible(s.work ?? {});
  const { argsJson, kind, ...options } = job ?? {};
  const more = JSON.stringify({ ...work, ...options });
  return (
    <section class="panel" aria-labelledby="work">
      <header><h2 id="work">What it does</h2></header>
      <div class="body stack tight">
        {job ? <p>A {flow ? "flow" : "job"} of the kind <b>{kind}</b></p> : <p>The workflow <b>{work.name || "unnamed"}</b> with {plural(work.graph?.nodes?.length ?? 0, "node")}</p>}
        {me.value?.payloadsHidden ? <p class="muted">You are not allowed to see arguments.</p> : argsJson ? <JsonView text={argsJson} label="Arguments" /> : null}
        {more !== "{}" ? <JsonView text={more} label={job ? "Options" : "Workflow"} /> : null}
      </div>
    </section>
  );
}
