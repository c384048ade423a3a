import type { JSX } from "preact";
import { accessError, me, whoAmI } from "./access.ts";
import { Loading, Notice } from "./components/notice.tsx";
import { Frame } from "./frame.tsx";
import { useLoad } from "./load.ts";
import { JobPage } from "./pages/job.tsx";
import { JobsPage } from "./pages/jobs.tsx";
import { NotFound } from "./pages/notfound.tsx";
import { OverviewPage } from "./pages/overview.tsx";
import { QueuesPage } from "./pages/queues.tsx";
import { WorkflowsPage } from "./pages/workflows.tsx";
import { path, pieces } from "./router.ts";
import { RpcError } from "./rpc.ts";

/** The whole page: who looks decides between login and frame, the address what is in it. */
export function App(): JSX.Element {
  const [first, link] = pieces.value;
  if (first === "answer" && link) return <main class="login"><Part name="approvals" at={link} /></main>;
  const who = me.value;
  if (!who) {
    return (
      <main class="login">
        {accessError.value
          ? <div class="panel stack"><Notice kind="error">{accessError.value}</Notice><button type="button" onClick={() => void whoAmI()}>Try again</button></div>
          : <p class="loading" role="status">Loading…</p>}
      </main>
    );
  }
  if (who.loginRequired || path.value === "/login") return <Part name="login" />;
  return <Frame>{page(pieces.value)}</Frame>;
}

function page([first, second, third, ...rest]: string[]): JSX.Element {
  if (rest.length > 0) return <NotFound />;
  if (first === undefined) return <OverviewPage />;
  if (third !== undefined) {
    const id = `${second}/${third}`;
    if (first === "jobs") return <JobPage key={id} id={id} />;
    if (first === "batches" && /^\d+$/.test(third)) return <Part key={first} name={first} at={id} />;
    return <NotFound />;
  }
  if (second !== undefined) {
    if (first === "jobs") return <JobPage key={second} id={second} />;
    if (first === "workflows") return <Part key={first} name="workflow" at={second} />;
    if (first === "recurring" && second === "history") return <Part key={second} name="workflow" />;
    if (first === "operations" || first === "recurring") return <Part name={first} at={second} />;
    return <NotFound />;
  }
  switch (first) {
    case "jobs": return <JobsPage />;
    case "batches": return <Part key={first} name={first} />;
    case "workflows": return <WorkflowsPage />;
    case "flows": return <Part name="standings" />;
    case "recurring": return <Part name={first} />;
    case "start": return <Part name={first} />;
    case "queues": return <QueuesPage />;
    case "approvals": return <Part name={first} />;
    case "find": return <Part name={first} />;
    case "kinds": return <Part name={first} />;
    case "limits": return <Part name={first} />;
    case "workers": return <Part name={first} />;
    case "cluster": return <Part name={first} />;
    case "operations": return <Part name={first} />;
    case "audit": return <Part name={first} />;
    default: return <NotFound />;
  }
}

/** Pages that are files of their own, loaded when they are opened. */
const parts = {
  approvals: () => import("./approvals/index.tsx"),
  audit: () => import("./audit/index.tsx"),
  batches: () => import("./batches/index.tsx"),
  cluster: () => import("./cluster/index.tsx"),
  find: () => import("./find/index.tsx"),
  kinds: () => import("./kinds/index.tsx"),
  limits: () => import("./limits/index.tsx"),
  login: () => import("./login/index.tsx"),
  operations: () => import("./operations/index.tsx"),
  recurring: () => import("./recurring/index.tsx"),
  standings: () => import("./standings/index.tsx"),
  start: () => import("./start/index.tsx"),
  workers: () => import("./workers/index.tsx"),
  workflow: () => import("./workflow/index.tsx"),
};

function Part({ name, at }: { name: keyof typeof parts; at?: string }): JSX.Element {
  const part = useLoad<{ Page: (p: { at?: string | undefined }) => JSX.Element }>(name, () => parts[name]().catch(() => Promise.reject(new RpcError("offline", "this page did not load; reload it"))));
  if (name === "workflow" && part.data && !part.stale) return <part.data.Page at={at} />; // it fills the window, so nothing may wrap it
  return <Loading of={part}>{({ Page }) => <Page at={at} />}</Loading>;
}
