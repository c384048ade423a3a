import type { JSX } from "preact";
import { isOperator } from "../access.ts";
import { perform } from "../perform.ts";
import { confirm } from "../components/dialog.tsx";
import { Fold } from "../components/fold.tsx";
import { Loading, Notice } from "../components/notice.tsx";
import { Chips } from "../components/search.tsx";
import { Ago, Took } from "../components/time.tsx";
import { duration, durationMillis, number, plural } from "../format.ts";
import type { Session } from "../gen/api.ts";
import { JobName, jobHref } from "../jobrow.tsx";
import { Export } from "../export.tsx";
import { useLoad } from "../load.ts";
import { param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { shortId } from "../format.ts";
import { SectionHeading } from "../sections.tsx";

/** Sessions shown at once; more on demand. */
const ROWS_PER_STEP = 100;
/** Up to so many are shown in full; of more, only the one that is selected. */
const MAX_SESSIONS_IN_FULL = 3;

export function Page(): JSX.Element {
  const [open, queue, shown] = [param("open"), param("queue"), Math.max(ROWS_PER_STEP, Number(param("shown")) || 0)];
  const read = useLoad("workers", (signal) => call("SessionService/List", {}, signal), 2000);
  return (
    <>
      <SectionHeading />
      <Loading of={read}>
        {(data) => {
          const all = data.sessions ?? [];
          if (all.length === 0) return <NoWorkers />;
          const sessions = all.filter((s) => !queue || s.queues?.includes(queue));
          const running = sessions.reduce((n, s) => n + (s.running ?? 0), 0);
          const slots = sessions.reduce((n, s) => n + (s.slots ?? 0), 0);
          return (
            <>
              {queue ? <div class="row"><Chips tokens={[{ name: "queue", value: queue }]} remove={() => setQuery({ queue: null })} /></div> : null}
              {queue && sessions.length === 0 ? <Notice kind="warn">No connected worker serves {queue}: its jobs wait until one does.</Notice> : null}
              <p class="muted">{plural(sessions.length, "session")}, {plural(running, "job")} running{slots >= running && slots > 0 ? ` of ${number(slots)} at once` : ""}.</p>
              <ul class="stack">{sessions.filter((s) => sessions.length <= MAX_SESSIONS_IN_FULL || s.id === param("sel")).map((s) => <li key={s.id}><Worker s={s} open={open === s.id} /></li>)}</ul>
              {sessions.length > MAX_SESSIONS_IN_FULL ? <ul class="worker-tiles">{byName(sessions).slice(0, shown).map((s) => <li key={s.id}><Tile s={s} /></li>)}</ul> : null}
              {sessions.length > shown ? <p class="muted">{number(shown)} of {number(sessions.length)} sessions. <a href={withQuery({ shown: shown + ROWS_PER_STEP })}>Show {ROWS_PER_STEP} more</a></p> : null}
              <p><Export name="workers" from={sessions} /></p>
            </>
          );
        }}
      </Loading>
    </>
  );
}

function labelOf(s: Session): string {
  return s.worker || s.process || `session ${s.id}`;
}

function byName(sessions: Session[]): Session[] {
  return [...sessions].sort((a, b) => labelOf(a).localeCompare(labelOf(b), "en", { numeric: true }));
}

function Tile({ s }: { s: Session }): JSX.Element {
  const selected = s.id === param("sel");
  return (
    <a class="tile" href={withQuery({ sel: selected ? null : s.id })} aria-current={selected || undefined} title={`${labelOf(s)}: ${s.queues?.join(", ") ?? ""}`} onClick={() => window.scrollTo(0, 0)}>
      <span class="row">
        <b class="grow clip">{labelOf(s)}</b>
        {s.closing ? <span class="tag danger">lost</span> : s.draining ? <span class="tag warn">draining</span> : null}
      </span>
      <span class="row note">
        <span class="grow clip">{s.queues?.join(", ")}</span>
        <span class="num">{number(s.running ?? 0)}{s.slots ? ` of ${number(s.slots)}` : ""}</span>
      </span>
    </a>
  );
}

function Worker({ s, open }: { s: Session; open: boolean }): JSX.Element {
  const label = labelOf(s);
  const age = durationMillis(s.heartbeatAge);
  const drain = (): void => void confirm({
    title: `Drain ${label}?`, text: "It takes no new jobs, and stops when its running jobs have ended.", action: "Drain",
  }).then((a) => a && perform(() => call("SessionService/Drain", { session: s.id ?? "0" }), () => `${label} takes no new jobs`));
  const shown = s.jobs ?? [];
  return (
    <section class="panel" aria-label={label}>
      <header>
        <h2 class="row">{label}
          {s.closing ? <span class="tag danger">lost: its jobs are reassigned</span> : s.draining ? <span class="tag warn">draining</span> : null}
        </h2>
        <span class="muted num" title="Time since its last heartbeat">{age === undefined ? "heartbeat not known here" : `heard ${duration(age)} ago`}</span>
        {isOperator.value && !s.draining && !s.closing ? <button type="button" class="small" onClick={drain}>Drain</button> : null}
      </header>
      <div class="body stack tight">
        <div class="row">
          <Slots running={s.running ?? 0} slots={s.slots ?? 0} />
          <span class="num">{number(s.running ?? 0)}{(s.slots ?? 0) >= (s.running ?? 0) && s.slots ? ` of ${number(s.slots)} slots` : " running"}</span>
        </div>
        <dl class="facts">
          <dt>Queues</dt><dd><Names of={s.queues} fold={`q${s.id}`} /></dd>
          <dt>Kinds</dt><dd><Names of={s.kinds} fold={`k${s.id}`} /></dd>
          <dt>Session</dt><dd><span class="num">{s.id}</span>{s.openedAt ? <>, opened <Ago at={s.openedAt} /></> : null}</dd>
          {s.process ? <><dt>Process</dt><dd class="clip mono" title={s.process}>{s.process}</dd></> : null}
          {s.version ? <><dt>Version</dt><dd>{s.version}</dd></> : null}
        </dl>
        {shown.length > 0 ? (
          <details class="fold" open={open} onToggle={(e) => { if (e.currentTarget.open !== open) setQuery({ open: e.currentTarget.open ? s.id : null }, { replace: true }); }}>
            <summary>{(s.running ?? 0) > shown.length ? `${number(shown.length)} longest of ${plural(s.running ?? 0, "running job")}` : plural(shown.length, "running job")}</summary>
            <ul class="list">
              {shown.map((j) => (
                <li key={j.id}>
                  <a class="grow clip" href={jobHref(j)}><JobName job={j} /> <span class="muted mono">{shortId(j.id ?? "")}</span></a>
                  <span class="muted">for <Took from={j.startedAt} /></span>
                </li>
              ))}
            </ul>
          </details>
        ) : null}
      </div>
    </section>
  );
}

/** Names of which many are folded away. */
function Names({ of, fold }: { of: string[] | undefined; fold: string }): JSX.Element {
  if (!of?.length) return <span class="muted">none named</span>;
  if (of.length <= 30) return <>{of.join(", ")}</>;
  return <Fold class="fold" name={fold} summary={`${of.slice(0, 5).join(", ")} and ${number(of.length - 5)} more`}>{of.join(", ")}</Fold>;
}

function Slots({ running, slots }: { running: number; slots: number }): JSX.Element | null {
  if (slots < running || slots <= 0) return null;
  return (
    <div class="bar grow" aria-hidden="true">
      {running > 0 ? <span data-state="running" style={{ flexGrow: String(running / slots), flexBasis: "0" }} /> : null}
      <i style={{ flexGrow: String(Math.max(0, slots - running) / slots) }} />
    </div>
  );
}

function NoWorkers(): JSX.Element {
  return (
    <>
      <Notice kind="warn">No worker is connected, so no jobs start.</Notice>
      <div class="panel empty">
        <h2>Connect a worker</h2>
        <p>A worker is a process that you run. It handles jobs of the kinds you register.</p>
        <pre class="code" tabIndex={0} aria-label="A worker in Go">{`c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"${location.origin}"}})
w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: 64})
Greet.Handle(w, greet)
err = w.Run(ctx)`}</pre>
        <p>Without Go: <code>heddle worker run</code> serves jobs of the kinds http, smtp and exec.</p>
      </div>
    </>
  );
}
