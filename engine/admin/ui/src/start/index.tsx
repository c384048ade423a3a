// Starting work by hand: a new job, a job once more, and a retry with other arguments.
import type { ComponentChildren, JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { isOperator } from "../access.ts";
import { argsFault, compact, indented } from "../args.ts";
import { thisInstant } from "../clock.ts";
import { Despite } from "../components/despite.tsx";
import { PlanNotes } from "../components/plannotes.tsx";
import { Field } from "../components/field.tsx";
import { Loading, Notice } from "../components/notice.tsx";
import { Unserved } from "../components/unserved.tsx";
import { planDespite } from "../despite.ts";
import { faultsOfSubmission, type Faults } from "../errtext.ts";
import { useSubject } from "../frame.tsx";
import type { Job } from "../gen/api.ts";
import { jobLabel, keyedLabel } from "../jobrow.tsx";
import { refresh } from "../live.ts";
import { useLoad } from "../load.ts";
import { confirmRecipients, repairOutcome, report } from "../perform.ts";
import { planOf } from "../plan.ts";
import { go, href, param } from "../router.ts";
import { call, callWithId, explain, RpcError } from "../rpc.ts";
import { flowKindName } from "../standing.ts";
import { uuidv7 } from "../uuid.ts";
import { draftOf, submissionOf, type Draft } from "./draft.ts";

export function Page(): JSX.Element {
  const retry = param("retry");
  const id = retry || param("like");
  const read = useLoad<Job>(`start ${id}`, async (signal) => (id ? (await call("JobService/Get", { id }, signal)).job ?? {} : {}));
  if (!isOperator.value) return <Notice kind="warn">Starting a job needs the role operator.</Notice>;
  return <Loading of={read}>{(j) => (retry ? <Repair key={j.id} job={j} /> : <NewJob key={j.id} like={j} />)}</Loading>;
}

interface FormProps {
  title: string;
  action: string;
  back: string;
  /** What the form itself sees to be wrong. */
  own: Faults;
  /** It cannot be sent, for now or for good. */
  held?: boolean;
  danger?: boolean;
  send: () => Promise<void>;
  children: (fault: (field: string) => string | undefined) => ComponentChildren;
}

function Form({ title, action, back, own, held = false, danger, send, children }: FormProps): JSX.Element {
  const [faults, setFaults] = useState<Faults>({});
  const [busy, setBusy] = useState(false);
  useSubject(title);
  const submit = (e: Event): void => {
    e.preventDefault();
    setFaults(own);
    if (busy || held || Object.keys(own).length > 0) return;
    setBusy(true);
    void send().then(refresh, (why: unknown) => setFaults(faultsOfSubmission(explain(why)))).finally(() => setBusy(false));
  };
  return (
    <>
      <h1>{title}</h1>
      <form class="panel" onSubmit={submit}>
        <div class="body stack">
          {children((field) => faults[field])}
          {faults[""] ? <Notice kind="error">{faults[""]}</Notice> : null}
          <div class="row"><button type="submit" class={danger ? "primary danger" : "primary"} disabled={busy || held}>{action}</button><a class="button" href={back}>Back</a></div>
        </div>
      </form>
    </>
  );
}

function Arguments({ of, text, set, fault }: { of: Job; text: string; set: (text: string) => void; fault: string | undefined }): JSX.Element {
  return (
    <Field label="Arguments" fault={fault} hint={of.args && !of.argsJson ? "The old arguments are not JSON, so they cannot be shown here." : "JSON"}>
      <textarea class="mono" rows={Math.min(Math.max(text.split("\n").length, 4), 24)} value={text} spellcheck={false} onInput={(e) => set(e.currentTarget.value)} />
    </Field>
  );
}

/** What the form calls a job. A flow that was submitted alone goes by its unique key, as on its own page. */
function labelOf(job: Job): string {
  if (!job.kind?.startsWith("flow:")) return jobLabel(job);
  const name = job.name || flowKindName(job.kind);
  return job.unique || keyedLabel(name, job.workflowUnique);
}

function Repair({ job }: { job: Job }): JSX.Element {
  const [args, setArgs] = useState(() => indented(job.argsJson ?? ""));
  const [note, setNote] = useState("");
  const flow = job.kind?.startsWith("flow:") ?? false;
  const [fresh, setFresh] = useState(flow);
  // A plan can miss names, which the refusal of the request then has.
  const [refusedNames, setRefusedNames] = useState<string[]>([]);
  const [label, wrong] = [labelOf(job), args.trim() ? argsFault(args) : "Write the new arguments"];
  // What a retry repeats does not depend on the arguments, so typing asks for no new plan.
  const planned = useLoad(JSON.stringify(["plan", job.id, fresh, refusedNames]), (signal) => {
    return planDespite((names) => planOf({ retryWith: { id: job.id ?? "", argsJson: "{}", fresh, despite: names } }, signal), refusedNames);
  });
  const plan = planned.error ? {} : planned.data ?? {};
  const despite = plan.despite ?? refusedNames;
  const waits = !planned.error && (planned.data === undefined || planned.stale);
  const send = async (): Promise<void> => {
    const retryWith = { id: job.id ?? "", argsJson: compact(args), note: note.trim(), fresh, despite };
    if (job.kind === "smtp" && !await confirmRecipients({ retryWith })) return;
    const response = await callWithId("JobService/RetryWith", retryWith).catch((e: unknown) => {
      if (e instanceof RpcError && e.despite.length > 0) setRefusedNames([...despite, ...e.despite]);
      throw e;
    });
    report(repairOutcome(response, `${label} ${flow ? "starts from the beginning" : "will run again"}`));
    go(`/jobs/${job.id}`);
  };
  return (
    <Form
      title={`Retry ${label} with other arguments`} action={flow ? "Start over" : "Retry"} danger={flow || despite.length > 0} held={waits || Boolean(plan.refused)}
      back={href(`/jobs/${job.id}`)} own={wrong ? { args: wrong } : {}} send={send}
    >
      {(fault) => (
        <>
          {job.error ? <p class="mono muted">{job.error.split("\n")[0]}</p> : null}
          <Arguments of={job} text={args} set={setArgs} fault={fault("args")} />
          <Field label="Note for the record"><input value={note} maxLength={500} onInput={(e) => setNote(e.currentTarget.value)} /></Field>
          {job.steps?.length && !flow ? (
            <label class="row"><input type="checkbox" checked={fresh} onChange={(e) => setFresh(e.currentTarget.checked)} /><span class="grow">Also repeat the steps that it has stored</span></label>
          ) : null}
          <p class="muted">{flow ? "The flow discards its stored results and repeats all calls. Their earlier effects are not undone first. " : ""}The old arguments are kept, with a record of who changed them.</p>
          <Despite names={despite} />
          <PlanNotes plan={plan} error={planned.error} />
        </>
      )}
    </Form>
  );
}

/** What a field of text needs. */
interface Typed {
  value: string;
  spellcheck: boolean;
  onInput: (e: { currentTarget: { value: string } }) => void;
}

function NewJob({ like }: { like: Job }): JSX.Element {
  const [d, setDraft] = useState<Draft>(() => draftOf(like));
  // The same draft has the same id, so that sending it again after a lost answer starts nothing twice.
  const id = useRef("");
  const change = (part: Partial<Draft>): void => {
    id.current = "";
    setDraft({ ...d, ...part });
  };
  const kind = d.kind.trim();
  const text = (field: keyof Draft): Typed => ({
    value: d[field], spellcheck: false, onInput: (e) => change({ [field]: e.currentTarget.value }),
  });
  const send = async (): Promise<void> => {
    id.current ||= uuidv7(thisInstant());
    const [result] = (await call("WorkflowService/Submit", { submissions: [submissionOf(d, like, id.current).submission] })).results ?? [];
    if (result?.code) throw new Error(result.message);
    report(result?.submitted === "joined" ? { warning: "Nothing was started: this run holds the unique key" } : `Submitted ${kind}`);
    go(`/jobs/${result?.id}`);
  };
  return (
    <Form title={like.id ? `Run ${like.name || like.kind} again` : "New job"} action="Submit" back={href(like.id ? `/jobs/${like.id}` : "/jobs")} own={submissionOf(d, like, "").faults} send={send}>
      {(fault) => (
        <>
          {like.id ? <p class="muted">This starts a new job of its own, outside any workflow. It has the same retry policy, time limits and headers.</p> : null}
          <div class="fields">
            <Field label="Kind" fault={fault("kind")}><input {...text("kind")} list="kinds" autocomplete="off" /></Field>
            <Field label="Queue" fault={fault("queue")}><input {...text("queue")} list="queues" placeholder="default" autocomplete="off" /></Field>
          </div>
          <Unserved kind={kind} queue={d.queue.trim()} />
          <Arguments of={like} text={d.args} set={(args) => change({ args })} fault={fault("args")} />
          <div class="fields">
            <Field label="Priority" fault={fault("priority")} hint="1 comes first, 4 last"><input {...text("priority")} placeholder="2" inputMode="numeric" /></Field>
            <Field label="Unique key" fault={fault("unique")} hint="Nothing starts while another run holds it"><input {...text("unique")} /></Field>
            <Field label="Key" fault={fault("key")}><input {...text("key")} /></Field>
            <Field label="Tenant" fault={fault("tenant")}><input {...text("tenant")} /></Field>
            <Field label="Uses" fault={fault("uses")} hint="One resource per line"><textarea {...text("uses")} rows={2} /></Field>
            <Field label="Tags" fault={fault("tags")} hint="One per line"><textarea {...text("tags")} rows={2} /></Field>
          </div>
        </>
      )}
    </Form>
  );
}
