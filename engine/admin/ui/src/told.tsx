import type { JSX } from "preact";
import { loadBundle } from "./bundle.ts";
import type { Job } from "./gen/api.ts";
import { useLoad } from "./load.ts";

/** The progress, log and steps of a job or batch. The code is a file of its own, loaded when a page shows it. */
export function ProgressAndLog(of: { workflowId: string; node: number; running: boolean; job?: Job }): JSX.Element | null {
  const part = useLoad("told", () => loadBundle("told", () => import("./told/index.tsx")));
  return part.data ? <part.data.Panels {...of} /> : null;
}
