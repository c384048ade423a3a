import type { JSX } from "preact";
import { isOperator } from "./access.ts";
import { rerunOutOfDate } from "./actions.ts";
import { Notice } from "./components/notice.tsx";
import type { OutOfDateCall, Workflow } from "./gen/api.ts";
import { useLoad } from "./load.ts";
import { planOf, repeatedJobs } from "./plan.ts";
import { restartFlow } from "./retries.ts";

const MAX_NAMED = 12;
const MAX_CALLS_SHOWN = 3;

interface Props {
  of: Workflow;
  hrefOf: (node: number) => string;
}

/** Lists the results that date from before a repair. Repeating them is never highlighted, since they may have sent emails. */
export function OutOfDate({ of, hrefOf }: Props): JSX.Element | null {
  const { outOfDate = [], outOfDateCalls = [], moreOutOfDate } = of;
  if (outOfDate.length + outOfDateCalls.length === 0 && !moreOutOfDate) return null;
  return (
    <Notice kind="warn">
      <div class="stack tight">
        {outOfDateCalls.slice(0, MAX_CALLS_SHOWN).map((call) => <Call key={call.node} of={of} hrefOf={hrefOf} call={call} />)}
        {outOfDate.length > 0 ? <Nodes of={of} hrefOf={hrefOf} /> : null}
        {moreOutOfDate || outOfDateCalls.length > MAX_CALLS_SHOWN ? <p>This run may have out-of-date results that are not listed here.</p> : null}
      </div>
    </Notice>
  );
}

function Nodes({ of, hrefOf }: Props): JSX.Element {
  const nodes = of.outOfDate ?? [];
  const links = nodes.slice(0, MAX_NAMED).map((node, i) => <span key={node}>{i > 0 ? ", " : ""}<a href={hrefOf(node)}>{of.outOfDatePaths?.[i] || `node ${node}`}</a></span>);
  return (
    <>
      <p><b>Out of date:</b> {links}{nodes.length > MAX_NAMED ? ", and others" : ""}. This work ran before an upstream job was repaired.</p>
      {isOperator.value ? <RerunOffer of={of} /> : null}
    </>
  );
}

function RerunOffer({ of }: Pick<Props, "of">): JSX.Element | null {
  const rerun = rerunOutOfDate(of.id ?? "", of.outOfDate ?? []);
  const command = rerun.commands![0]!;
  const read = useLoad(JSON.stringify([command, of.finishedAt]), (signal) => planOf(command, signal));
  const plan = read.error ? { more: true } : read.data;
  if (!plan) return null;
  return (
    <p class="row">
      <span>{plan.refused ? `A rerun is not possible yet: ${plan.refused}` : `A rerun would repeat ${repeatedJobs(plan)}. Check first that this is safe.`}</span>
      <button type="button" class="small" onClick={rerun.run}>{rerun.label}</button>
    </p>
  );
}

function Call({ of, hrefOf, call: { node = 0, path, flow = 1, fromCall } }: Props & { call: OutOfDateCall }): JSX.Element {
  const restart = restartFlow({ workflowId: of.id ?? "", node: flow, label: "the flow" }, fromCall ?? "", Boolean(of.flow) && flow === 1, node);
  const needsRerunFirst = of.outOfDatePaths?.some((other) => other.startsWith(`${path}/`));
  return (
    <p class="row">
      <span><b>Out of date:</b> <a href={hrefOf(flow)}>the flow</a> still uses the result that {path || `node ${node}`} had before its repair.{needsRerunFirst ? " Rerun the out-of-date jobs in that batch first." : ""}</span>
      {isOperator.value && fromCall && !needsRerunFirst ? <button type="button" class="small" onClick={restart.run}>Run the flow again from {fromCall}</button> : null}
    </p>
  );
}
