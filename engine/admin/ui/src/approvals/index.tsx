import type { JSX } from "preact";
import { isOperator } from "../access.ts";
import { Dialog } from "../components/dialog.tsx";
import { Loading, Notice } from "../components/notice.tsx";
import { Table, type Column } from "../components/table.tsx";
import { Ago } from "../components/time.tsx";
import { toast } from "../components/toast.tsx";
import type { Approval, Question } from "../gen/api.ts";
import { refresh } from "../live.ts";
import { Export } from "../export.tsx";
import { useLoad } from "../load.ts";
import type { ReadPage } from "../page.ts";
import { href, param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { Ask } from "./ask.tsx";
import { Linked } from "./linked.tsx";
import { outcome } from "./outcome.ts";

/** Questions shown at once; more on demand. */
const ROWS_PER_STEP = 50;

/** What waits for somebody's decision; with a link's secret, its question. */
export function Page({ subpath }: { subpath?: string | undefined }): JSX.Element {
  return subpath === undefined ? <Waiting /> : <Linked link={subpath} />;
}

const idOf = (a: Approval): string => `${a.workflowId}/${a.node}`;

const readAll: ReadPage<Approval> = async (page, signal) => {
  const answer = await call("ApprovalService/List", page, signal);
  return { rows: answer.approvals ?? [], next: answer.nextPageToken ?? "" };
};

function Waiting(): JSX.Element {
  const shown = Math.max(ROWS_PER_STEP, Number(param("shown")) || 0);
  const read = useLoad(`approvals ${shown}`, (signal) => call("ApprovalService/List", { pageSize: Math.min(shown, 500) }, signal), 2000);
  const open = param("ask");
  return (
    <>
      <div class="heading"><h1>Approvals</h1></div>
      <Loading of={read}>
        {({ approvals = [], nextPageToken }) => approvals.length === 0 ? <NoQuestionsYet /> : (
          <div class="panel">
            <Table label="Questions" columns={columns} rows={approvals} id={idOf} />
            {nextPageToken ? <p class="pager muted"><span>These are the {approvals.length} most urgent questions. {shown < 500 ? <a href={withQuery({ shown: shown + ROWS_PER_STEP })}>Show {ROWS_PER_STEP} more</a> : null}</span></p> : null}
            <div class="pager"><p><Export name="questions" from={readAll} /></p></div>
          </div>
        )}
      </Loading>
      {open ? <Decide key={open} id={open} /> : null}
    </>
  );
}

const columns: Column<Approval>[] = [
  {
    head: "Question", class: "bare whole",
    cell: (a) => <a href={withQuery({ ask: idOf(a) })}><b>{a.question?.title}</b></a>,
  },
  { head: "Run", cell: (a) => <a href={href(`/workflows/${a.workflowId}`)}>{a.workflow || a.name}</a> },
  { head: "Until", class: "bare", cell: (a) => (a.until ? <Ago at={a.until} /> : <span class="muted">no limit</span>) },
];

/** One question in a window. */
function Decide({ id }: { id: string }): JSX.Element {
  const read = useLoad(`question ${id}`, async (signal) => (await call("JobService/Get", { id }, signal)).job ?? {}, 2000);
  const close = (): void => setQuery({ ask: null });
  const question = read.data?.argsJson && read.data.kind === "heddle.approval" ? JSON.parse(read.data.argsJson) as Question : {};
  const [workflowId, node] = id.split("/");
  return (
    <Dialog title={question.title ?? "Question"} close={close}>
      <Loading of={read}>
        {(job) => (job.finishedAt || !isOperator.value ? (
          <>
            {question.text ? <p class="told">{question.text}</p> : null}
            <Notice>{job.finishedAt ? `This request is closed. ${outcome(job.state, job.error)}.` : "Answering needs the role operator."}</Notice>
            <div class="row actions"><button type="button" onClick={close}>Close</button></div>
          </>
        ) : (
          <Ask
            question={question} back={close}
            decide={async (decision) => {
              const a = await call("ApprovalService/Decide", { workflowId: workflowId!, node: Number(node), decision });
              const text = outcome(a.state, a.error, a.notTaken);
              toast(a.notTaken ? `Your answer was ignored. ${text}` : text, a.notTaken ? "error" : "done");
              refresh();
              close();
            }}
          />
        ))}
      </Loading>
    </Dialog>
  );
}

function NoQuestionsYet(): JSX.Element {
  return (
    <div class="panel empty">
      <h2>No pending approvals</h2>
      <p>A workflow can ask for approval before it continues. Its question then appears here:</p>
      <pre class="code" tabIndex={0} aria-label="An approval in Go">{`ask := heddle.Approval{Title: "Send to 50,000 people?"}

ok := wf.Add(ask.Wait(24 * time.Hour)).After(preview)
wf.Add(Send.Job(campaign)).After(ok)`}</pre>
    </div>
  );
}
