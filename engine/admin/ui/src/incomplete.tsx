import type { JSX } from "preact";
import { isOperator } from "./access.ts";
import { finishIncomplete } from "./retries.ts";
import { Notice } from "./components/notice.tsx";
import type { Workflow } from "./gen/api.ts";

/** Lists the skipped half-done compensations and the failed cleanup of a run, and offers to finish each. */
export function Incomplete({ of }: { of: Workflow | undefined }): JSX.Element | null {
  if (!of?.incomplete?.length && !of?.moreIncomplete) return null;
  return (
    <Notice kind="warn">
      <div class="stack tight">
        {of.moreIncomplete ? <p>This run is too large to check in full, so it may have half-done compensations that are not listed here.</p> : null}
        {of.incomplete?.map(({ node = 0, path, text }) => {
          const finish = finishIncomplete({ workflowId: of.id ?? "", node, label: path || `node ${node}` });
          return (
            <p key={node} class="row">
              <span><b>Incomplete:</b> {text}.</span>
              {isOperator.value ? <button type="button" class="small" onClick={finish.run}>{finish.label}</button> : null}
            </p>
          );
        })}
      </div>
    </Notice>
  );
}
