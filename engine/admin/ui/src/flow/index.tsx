// A flow: what it waits for, its calls as a graph, its state and its mailbox.
import type { JSX } from "preact";
import { me } from "../access.ts";
import { JsonView } from "../components/json.tsx";
import { Loading, Notice } from "../components/notice.tsx";
import { Ago } from "../components/time.tsx";
import type { FlowOf } from "../flow.tsx";
import { capital, dateTime, number, plural } from "../format.ts";
import type { FlowServiceGetResponse, Job } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { href, param, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { ended, stateName } from "../state.ts";
import { markText } from "../trouble.tsx";
import { Chosen } from "./call.tsx";
import { Graph } from "./graph.tsx";
import { Mailbox } from "./mailbox.tsx";

/** Calls and messages on one page. */
const [CALLS, MESSAGES] = [500, 20];

export function Panels({ workflowId, node, main, side }: FlowOf): JSX.Element {
  const id = `${workflowId}/${node}`;
  const [before, mail] = [Number(param("before")) || 0, param("mail") || "0"];
  const read = useLoad(`flow ${id} ${before} ${mail}`, (s) => call("FlowService/Get", { id, maxCalls: CALLS, callsBefore: before, maxMessages: MESSAGES, messagesBefore: mail }, s), 1000);
  return (
    <Loading of={read}>
      {(flow) => {
        const chosen = flow.calls?.find((c) => String(c.place ?? 0) === param("call"));
        return (
          <>
            <Status id={id} flow={flow} />
            <div class="columns side">
              <div class="stack">
                <section class="panel" aria-labelledby="calls">
                  <header><h2 id="calls">Calls</h2><Pages flow={flow} before={before} /></header>
                  {flow.calls?.length
                    ? <Graph key={before} calls={flow.calls} chosen={chosen} follow={!flow.job?.finishedAt} />
                    : <p class="body muted">{flow.job?.finishedAt ? "The flow has made no calls." : "The flow has made no calls yet."}</p>}
                </section>
                {main}
              </div>
              <div class="stack">
                {chosen ? <Chosen c={chosen} flow={flow} /> : null}
                {flow.published ? <Value id="published" title="Published state" text={flow.stateJson} raw={flow.state} /> : null}
                {flow.args ? <Value id="again" title="Arguments since it began anew" text={flow.argsJson} raw={flow.args} /> : null}
                <Mailbox flow={flow} />
                {side}
              </div>
            </div>
          </>
        );
      }}
    </Loading>
  );
}

/** What the flow is doing or waiting for, and the runs before and after it. */
function Status({ id, flow }: { id: string; flow: FlowServiceGetResponse }): JSX.Element {
  const open = !ended(stateName(flow.job?.state));
  const why = useLoad(open ? `explain ${id} ${flow.job?.state} ${flow.totalCalls}` : "", (s) => call("JobService/Explain", { id }, s), 3000);
  const [first, ...rest] = (why.data?.reasons ?? []).filter((r) => !toldAbove.includes(r.code ?? "") || r.text?.startsWith('"')).map((r) => r.text ?? "");
  const runs = ([["First run", flow.firstRun === flow.previousRun ? "" : flow.firstRun], ["Previous run", flow.previousRun], ["Next run", flow.nextRun], ["Latest run", flow.lastRun === flow.nextRun ? "" : flow.lastRun]] as const)
    .filter(([, run]) => run);
  return (
    <>
      <Trouble job={flow.job ?? {}} />
      {open && (first || !flow.job?.stuck) ? <Notice><p><Sentence text={flow.waiting || first || "the flow has not ended"} />.</p>{rest.map((text) => <p key={text} class="muted"><Sentence text={text} /></p>)}</Notice> : null}
      {flow.unreached ? <Notice kind="warn">The last round did not reach {plural(flow.unreached, "stored call")}. Either the code has changed, or the flow was stopped earlier.</Notice> : null}
      {runs.length > 0 ? (
        <Notice>
          <p class="row">
            {flow.nextRun ? "The flow has begun anew in another run." : "This run continues an earlier one."}
            {runs.map(([label, run]) => <a key={label} href={href(`/workflows/${run}`)}>{label}</a>)}
          </p>
        </Notice>
      ) : null}
    </>
  );
}

/** The reasons that Trouble shows. Those of a child begin with its name in quotes, and are shown with the others. */
const toldAbove = ["stuck", "cancel waits", "mark"];

/** Why a flow is stuck and the ways out, or what became of its work. */
function Trouble({ job }: { job: Job }): JSX.Element {
  const { stuck, markReason } = job;
  const mark = markText(job.mark);
  return (
    <>
      {stuck ? (
        <Notice kind="warn">
          <div class="stack tight">
            <p><b>The flow is stuck.</b> Its rounds began to fail <Ago at={stuck.since} />.</p>
            <pre class="code wrap error-text">{stuck.error}</pre>
            {stuck.cancelWaits ? <p><b>{capital(stuck.cancelWaits)}.</b></p> : null}
            <p>There are three ways out: {stuck.waysOut}.</p>
          </div>
        </Notice>
      ) : null}
      {mark && job.mark !== "MARK_UNDONE" ? (
        <Notice kind={job.markOpen ? "warn" : "info"}>
          <p><b>{capital(mark)}:</b> {markReason}.{job.markOpen ? " Undo by hand what the flow has left behind, and then dismiss the mark." : ""}</p>
          {job.markOpen && job.mark === "MARK_UNDO_FAILED" && job.state !== "STATE_SUCCEEDED"
            ? <p>A retry continues the undoing instead, unless the mark is from before a retry, or a flow around this one has gone on or has undone its own work.</p>
            : null}
        </Notice>
      ) : null}
    </>
  );
}

/** A sentence of the engine. If it ends with a time, that is shown by the user's clock. */
function Sentence({ text }: { text: string }): JSX.Element {
  const [, start, at] = /^(.* (?:until|due at) )(\S+Z), in \w+$/s.exec(text) ?? [];
  return start && at ? <>{capital(start)}{dateTime(Date.parse(at))} (<Ago at={at} />)</> : <>{capital(text)}</>;
}

function Pages({ flow, before }: { flow: FlowServiceGetResponse; before: number }): JSX.Element {
  const [first, shown, total] = [flow.calls?.[0]?.place ?? 0, flow.calls?.length ?? 0, flow.totalCalls ?? 0];
  return (
    <>
      <span class="muted num">{shown < total ? `${number(first + 1)} to ${number(first + shown)} of ${number(total)}` : number(total)}</span>
      {first > 0 ? <a href={withQuery({ before: first })}>Earlier calls</a> : null}
      {before > 0 ? <a href={withQuery({ before: before + CALLS < total ? before + CALLS : null })}>Later calls</a> : null}
    </>
  );
}

function Value({ id, title, text, raw }: { id: string; title: string; text: string | undefined; raw: string | undefined }): JSX.Element {
  return (
    <section class="panel" aria-labelledby={id}>
      <header><h2 id={id}>{title}</h2></header>
      <div class="body">{me.value?.payloadsHidden ? <p class="muted">You are not allowed to see the state.</p> : <JsonView text={text} raw={raw} label={title} />}</div>
    </section>
  );
}
