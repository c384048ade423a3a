// What stands above every view of a flow: which one it is, its state, and what can be done to it.
import type { JSX } from "preact";
import type { Action } from "../perform.ts";
import { ActionBar } from "../components/actions.tsx";
import { Ago, ExecutionTime } from "../components/time.tsx";
import { token } from "../filter.ts";
import { FlowState } from "../flowrow.tsx";
import { harmlessClass } from "../jobrow.tsx";
import { useLoad } from "../load.ts";
import { href } from "../router.ts";
import { call } from "../rpc.ts";
import { flowKindName } from "../standing.ts";
import { Repaired } from "../workflowrow.tsx";
import type { FlowPageProps } from "./props.ts";
import type { Subject } from "./subject.ts";

export function Header({ subject, of, actions }: { subject: Subject; of: FlowPageProps; actions: Action[] }): JSX.Element {
  const { job, alone, title } = subject;
  const kind = flowKindName(job.kind);
  // Live data leave out who has cancelled a run.
  const cancelled = job.cancelRequested || job.standing?.stopping || job.state === "STATE_CANCELLED" || job.mark === "MARK_UNDO_SKIPPED";
  const read = useLoad(cancelled ? `cancelled ${job.id} ${job.finishedAt}` : "", (s) => call("WorkflowService/Get", { workflowId: job.workflowId ?? "" }, s));
  const run = cancelled ? read.data?.workflow : undefined;
  return (
    <header class="wf-head">
      <div class="wf-title">
        {of.crumbs ?? (
          <nav aria-label="Breadcrumbs">
            <ol class="crumbs"><li><a href={href("/workflows")}>Runs</a></li><li><a href={href("/flows", { kind })}>{kind}</a></li></ol>
          </nav>
        )}
        <div class="row flow-title">
          <h1 class="clip" title={title}>{title}</h1>
          <span class={harmlessClass(job)}><FlowState of={job} paused={of.workflow.paused ?? false} /></span>
          {run?.forced ? <span class="tag warn" title="The forced cancellation skipped the undo functions">forced</span> : null}
          {job.handled ? <span class="tag" title="The parent flow handled this outcome and continued">handled</span> : null}
        </div>
        <p class="wf-facts muted">
          <span>{alone ? "submitted" : "created"} <Ago at={job.createdAt} /></span>
          <span>{job.finishedAt ? "took" : "open for"} <ExecutionTime of={alone ? of.workflow : job} /></span>
          {alone ? <Repaired of={of.workflow} /> : null}
          {of.job.options?.tags?.map((tag) => <a key={tag} class="tag clip" href={href("/find", { q: token("tag", tag) })}>{tag}</a>)}
          {run?.cancelledBy ? <span class="clip" title={run.cancelNote}>cancelled by {run.cancelledBy}{run.cancelNote ? `: ${run.cancelNote}` : ""}</span> : null}
        </p>
      </div>
      <div class="wf-do row">
        {of.graph && !of.workflow.flow ? <a class="button" href={of.graph}>Show in the graph</a> : null}
        <ActionBar actions={actions} label={`Actions on ${subject.label}`} />
      </div>
    </header>
  );
}
