import type { JSX } from "preact";
import { BatchPage } from "./batch.tsx";
import { BatchesPage } from "./list.tsx";

/** The list of batches, or the batch at "WORKFLOW/NODE". */
export function Page({ at }: { at?: string | undefined }): JSX.Element {
  const [workflowId, node] = at?.split("/") ?? [];
  return workflowId ? <BatchPage key={at} workflowId={workflowId} node={Number(node)} /> : <BatchesPage />;
}
