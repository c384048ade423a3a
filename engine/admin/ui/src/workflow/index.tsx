import type { JSX } from "preact";
import { Questions } from "../components/dialog.tsx";
import { Failure, Notice } from "../components/notice.tsx";
import { missingWorkflowId } from "../live.ts";
import { LoneFlow } from "../pages/job.tsx";
import { param, withQuery } from "../router.ts";
import { AccountView } from "./accountview.tsx";
import { chosen } from "./choice.ts";
import { EventsView } from "./events.tsx";
import { useCardOfChosen } from "./find.tsx";
import { GraphView } from "./graphview.tsx";
import { Header, JobCounts } from "./header.tsx";
import { History, ScheduleHistory } from "./history.tsx";
import { Inspector } from "./inspector.tsx";
import { JobsView } from "./jobs.tsx";
import { useModel } from "./model.ts";
import { usePreview } from "./preview.ts";
import { hasAccount } from "./records.ts";
import { TimelineView } from "./timeline.tsx";

const views = [["", "Graph"], ["table", "Jobs"], ["account", "Delivery report"], ["timeline", "Timeline"], ["events", "Events"], ["history", "History"]] as const;

/** The workflow with an id, or else the history of a schedule. */
export function Page({ subpath }: { subpath?: string | undefined }): JSX.Element {
  return subpath ? <WorkflowPage key={subpath} id={subpath} /> : <ScheduleHistory key={param("name")} schedule={param("name")} />;
}

/** The page of a workflow. All its views share one selection. */
function WorkflowPage({ id }: { id: string }): JSX.Element {
  const model = useModel(id);
  useCardOfChosen(id, model.workflow?.flow ? undefined : model.scene?.graph);
  const isPreview = usePreview(model.workflow?.flow ? "" : id);
  const name = model.workflow?.name;
  const isOffered: Record<string, unknown> = {
    history: name || !model.workflow, // runs are matched by their name
    account: param("view") === "account" || (model.scene && hasAccount(model.scene.graph)),
  };
  const offered = views.filter(([value]) => !(value in isOffered) || isOffered[value]);
  const view = offered.find(([value]) => value === param("view"))?.[0] ?? "";
  // After Back, the live data may still have a workflow that has been deleted.
  if (model.read.error && (!model.workflow || (!model.scene && model.read.error.code === "not_found"))) {
    return <div class="wf-page"><Failure error={model.read.error} retry={model.read.reload} /></div>;
  }
  const gone = model.workflow && missingWorkflowId.value === id
    ? <Notice kind="warn">This workflow no longer exists: it was deleted, or its retention period expired. This page shows its last known state.</Notice> : null;
  const body = (
    <div class={isPreview || chosen() ? "wf-body with-inspector" : "wf-body"}>
      {view === "timeline" ? <TimelineView id={id} model={model} />
        : view === "account" ? <AccountView id={id} model={model} />
        : view === "table" ? <JobsView id={id} model={model} />
        : view === "events" ? <EventsView id={id} model={model} />
        : view === "history" ? name ? <History of={{ name }} current={id} /> : null
        : <GraphView id={id} model={model} />}
      {isPreview ? <Questions isDocked /> : <Inspector id={id} model={model} />}
    </div>
  );
  if (model.workflow?.flow) return <>{gone}<LoneFlow workflow={model.workflow} view={view === "table" || view === "events" || view === "history" ? body : undefined} /></>;
  return (
    <div class="wf-page">
      <Header id={id} model={model} />
      <div class="row wf-views">
        <nav class="tabs wf-tabs" aria-label="Views">
          {offered.map(([value, label]) => <a key={value} href={withQuery({ view: value, page: null, ticks: null })} aria-current={value === view ? "page" : undefined}>{label}</a>)}
        </nav>
        <JobCounts model={model} />
      </div>
      {gone}
      {model.workflow && model.read.error ? <Failure error={model.read.error} retry={model.read.reload} /> : null}
      {body}
    </div>
  );
}
