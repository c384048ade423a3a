import type { JSX } from "preact";
import { isOperator } from "./access.ts";
import { rerunOutOfDate } from "./actions.ts";
import { Notice } from "./components/notice.tsx";
import type { Workflow } from "./gen/api.ts";

/** The engine lists at most so many nodes. A rerun of an incomplete list could read stale results. */
const MAX_OUT_OF_DATE = 100;
const MAX_NAMED = 12;

interface OutOfDateProps {
  of: Workflow | undefined;
  labelOf?: (node: number) => string | undefined;
  hrefOf: (node: number) => string;
}

/** Names the continuations whose input was repeated after they ran. A rerun is only offered, since they may have sent emails. */
export function OutOfDate({ of, labelOf, hrefOf }: OutOfDateProps): JSX.Element | null {
  const nodes = of?.outOfDate ?? [];
  if (nodes.length === 0) return null;
  const rerun = rerunOutOfDate(of?.id ?? "", nodes);
  return (
    <Notice kind="warn">
      <p>
        <b>Out of date:</b> {nodes.slice(0, MAX_NAMED).map((node, i) => <>{i > 0 ? ", " : ""}<a href={hrefOf(node)}>{labelOf?.(node) || `node ${node}`}</a></>)}
        {nodes.length > MAX_NAMED ? ", and others" : ""}. This work ran before an upstream job was repeated. If it is safe to repeat, rerun it{nodes.length < MAX_OUT_OF_DATE ? "" : " from the jobs furthest upstream"}.
      </p>
      {isOperator.value && nodes.length < MAX_OUT_OF_DATE ? <p><button type="button" class="small" onClick={rerun.run}>{rerun.label}</button></p> : null}
    </Notice>
  );
}
