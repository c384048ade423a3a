import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import { batchQuery } from "../batchrow.tsx";
import { go, query } from "../router.ts";
import { BatchesPage } from "./list.tsx";

/** The list of batches. The address of one batch, "WORKFLOW/NODE", leads to the page of its run. */
export function Page({ subpath }: { subpath?: string | undefined }): JSX.Element {
  const [workflowId, node] = subpath?.split("/") ?? [];
  useEffect(() => {
    if (workflowId) go(`/workflows/${workflowId}`, { ...Object.fromEntries(query.peek()), page: null, ...batchQuery(Number(node)) }, { replace: true });
  }, [workflowId, node]);
  return workflowId ? <p class="loading" role="status">Loading…</p> : <BatchesPage />;
}
