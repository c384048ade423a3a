import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { isOperator } from "../access.ts";
import { perform, type Action } from "../perform.ts";
import { ActionBar } from "../components/actions.tsx";
import { confirm } from "../components/dialog.tsx";
import { NameFilter } from "../components/namefilter.tsx";
import { Loading } from "../components/notice.tsx";
import { Table, type Column } from "../components/table.tsx";
import { number } from "../format.ts";
import type { Limit, LimitServiceListResponse, LimitUse } from "../gen/api.ts";
import { useKeys } from "../keyboard.ts";
import { Export } from "../export.tsx";
import { useLoad } from "../load.ts";
import { param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { jobsText, rateText } from "./draft.ts";
import { Form, type FormRequest } from "./form.tsx";
import { Resources } from "./resources.tsx";
import { SectionHeading } from "../sections.tsx";

/** Limits shown at once; more on demand. */
const ROWS_PER_STEP = 50;

/** The limits, and the resources that jobs use now. */
export function Page(): JSX.Element {
  const [asked, ask] = useState<FormRequest | undefined>(undefined);
  const read = useLoad("limits", (signal) => call("LimitService/List", {}, signal), 2000);
  const prefix = param("prefix");
  const create = (): void => ask({ match: "", was: undefined });
  useKeys(isOperator.value ? [{ key: "n", label: "New limit", run: create }] : []);
  return (
    <>
      <SectionHeading>
        {isOperator.value ? <div class="aside"><button type="button" onClick={create}>New limit</button></div> : null}
      </SectionHeading>
      <div class="row"><NameFilter value={prefix} label="Beginning of the name" set={(v) => setQuery({ prefix: v, shown: null, all: null })} /></div>
      <Loading of={read}>
        {(all) => (
          <>
            {all.limits?.length ? <Limits all={all} prefix={prefix} ask={ask} /> : <NoLimitsYet />}
            <Resources limits={all.limits ?? []} closed={all.closed ?? []} prefix={prefix} ask={ask} />
          </>
        )}
      </Loading>
      {asked ? <Form asked={asked} close={() => ask(undefined)} /> : null}
    </>
  );
}

/** The limits that apply to names with this prefix. */
function Limits({ all, prefix, ask }: { all: LimitServiceListResponse; prefix: string; ask: (a: FormRequest) => void }): JSX.Element {
  const shown = Math.max(ROWS_PER_STEP, Number(param("shown")) || 0);
  const limits = (all.limits ?? []).filter(({ match = "" }) => match.startsWith(prefix) || (match.endsWith("*") && prefix.startsWith(match.slice(0, -1))));
  if (limits.length === 0) return <p class="muted">No limit applies to names that start with {prefix}. <a href={withQuery({ prefix: null })}>Show all</a></p>;
  return (
    <div class="panel">
      <Table label="Limits" columns={columns(all, ask)} rows={limits.slice(0, shown)} id={(l) => l.match ?? ""} />
      {limits.length > shown ? <p class="pager muted"><span>{number(shown)} of {number(limits.length)} limits. <a href={withQuery({ shown: shown + ROWS_PER_STEP })}>Show {ROWS_PER_STEP} more</a></span></p> : null}
      <div class="pager"><p><Export name="limits" from={limits} /></p></div>
    </div>
  );
}

function columns(all: LimitServiceListResponse, ask: (a: FormRequest) => void): Column<Limit>[] {
  const use = new Map(all.use?.map((u) => [u.match, u]));
  // A weight alone counts no jobs.
  const counted = (l: Limit, of: "running" | "waitingJobs"): string => (l.running || l.rate ? number(use.get(l.match)?.[of]) : "");
  return [
    { head: "Limit", class: "bare whole", cell: (l) => <b>{l.match}</b> },
    { head: "At once", class: "num", cell: (l) => jobsText(l.running) },
    { head: "Rate", cell: (l) => rateText(l) },
    { head: "Weight", class: "num", cell: (l) => l.weight || "" },
    { head: "Running", class: "num", cell: (l) => counted(l, "running") },
    { head: "Waiting", class: "num", cell: (l) => counted(l, "waitingJobs") + (use.get(l.match)?.moreWaiting ? "+" : "") },
    { head: "Full", class: "bare", cell: (l) => <Full of={use.get(l.match)} /> },
    ...(isOperator.value ? [{ head: "-Actions", class: "bare fit", cell: (l: Limit) => <ActionBar actions={limitActions(l, ask)} small label={`Actions on ${l.match}`} /> }] : []),
  ];
}

/** How many of a limit's resources are full, with the way to them. */
function Full({ of }: { of: LimitUse | undefined }): JSX.Element | null {
  const { match = "", full } = of ?? {};
  if (!Number(full ?? 0)) return null;
  return <a class="tag warn" href={withQuery({ prefix: match.replace(/\*$/, ""), shown: null, all: null })}>{match.endsWith("*") ? `${number(full)} full` : "full"}</a>;
}

function limitActions(l: Limit, ask: (a: FormRequest) => void): Action[] {
  const match = l.match ?? "";
  return [
    { label: "Edit", run: () => ask({ match, was: l }) },
    {
      label: "Delete", danger: true,
      run: () => void confirm({ title: `Delete the limit ${match}?`, text: "If a broader limit matches, it applies instead.", action: "Delete limit", danger: true })
        .then((a) => a && perform(() => call("LimitService/Delete", { match }), () => `Deleted the limit ${match}`)),
    },
  ];
}

function NoLimitsYet(): JSX.Element {
  return (
    <div class="panel empty">
      <h2>No limits yet</h2>
      <p>A limit caps the concurrency and the start rate of jobs that use the same resource. Create one here, or have your program set it when it starts:</p>
      <pre class="code" tabIndex={0} aria-label="A limit in Go">{`Send.Job(email, heddle.JobOptions{Uses: []string{"smtp/gmail.com"}})

err := client.PutLimit(ctx, heddle.Limit{Match: "smtp/gmail.com", Running: 20})`}</pre>
    </div>
  );
}
