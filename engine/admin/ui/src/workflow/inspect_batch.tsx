import type { JSX } from "preact";
import { batchActions } from "../actions.ts";
import { now } from "../clock.ts";
import { ActionBar } from "../components/actions.tsx";
import { Holds, TimeLeft, useForecast } from "../components/forecast.tsx";
import { LongName } from "../components/longname.tsx";
import { Failure } from "../components/notice.tsx";
import { Legend, StackedBar, StateBadge, StateIcon, toleratedIf } from "../components/state.tsx";
import { At, Took } from "../components/time.tsx";
import { duration, number, perSecondText, plural } from "../format.ts";
import { useLoad } from "../load.ts";
import { call } from "../rpc.ts";
import { param, withQuery } from "../router.ts";
import { stateName, tally } from "../state.ts";
import { ProgressAndLog } from "../told.tsx";
import { areResolved, batchLabel, jobsQuery, toleranceText, useCauses, WaitingList } from "./causes.tsx";
import { chosen, itemQuery, shownItem } from "./choice.ts";
import { FirstJobs } from "./jobs.tsx";
import { ReasonList, RelativeList, Isolate, NodeLink, InspectorSection } from "./inspect_parts.tsx";
import { countEnded, durationOfCard } from "./status.ts";
import { isHarmlessNode, shownBatch, type Model } from "./model.ts";

export function InspectBatch({ id, node, model }: { id: string; node: number; model: Model }): JSX.Element {
  const read = useLoad(`batch ${id} ${node}`, (s) => call("BatchService/Get", { workflowId: id, node }, s), model.running ? 1500 : 5000);
  const data = read.data;
  const b = data?.batch?.batch && shownBatch(model, data.batch.batch);
  const forecast = useForecast(id, node, b?.state === "STATE_RUNNING");
  const part = { batch: node };
  const causes = useCauses(id, model, part, b?.state === "STATE_FAILED");
  if (!data || !b) return read.error ? <Failure error={read.error} retry={read.reload} /> : <p class="loading" role="status">Loading…</p>;
  const state = stateName(b.state);
  const t = tally(b.members);
  const label = batchLabel(b);
  const held = (b.hold ?? false) && state === "failed" && (data.after ?? []).some((r) => !r.fired && !r.died);
  const status = model.scene?.statuses[model.scene.graph.cards.findIndex((c) => c.node === node)]?.value;
  const took = status && durationOfCard(status, () => now.value);
  const areFailuresHarmless = state === "succeeded" || isHarmlessNode(model, { ...chosen(), node });
  const harmless = areFailuresHarmless && status?.resolvedJobs && !status.toleratedJobs ? { resolved: t.failed } : toleratedIf(areFailuresHarmless, b.members);
  const { reasons = [] } = data;
  const actions = batchActions({
    workflowId: id, node, label, state, failed: t.failed + (b.failedProducers ?? 0), cancelled: t.cancelled, open: b.open ?? false, held, isResolved: areResolved(causes),
    isObsolete: reasons.some((r) => r.code === "obsolete"), isItem: !data.nested?.length && (Boolean(b.parent) || shownItem() === node),
  });
  return (
    <>
      <div class="wf-what">
        <h2><LongName text={b.name || label} /></h2>
        <p class="row"><StateBadge state={b.state} harmless={areFailuresHarmless} paused={Boolean(data.batch?.workflowPaused) && !b.finishedAt} />{held ? <span class="tag warn">on hold</span> : null}{model.workflow?.outOfDate?.includes(node) ? <span class="tag">out of date</span> : null}</p>
        {b.path && b.path !== b.name ? <p class="wf-inside muted"><LongName text={b.path} /></p> : null}
      </div>
      <div class="row">
        <ActionBar small label={`Actions on ${label}`} actions={actions} />
        <Isolate node={node} />
        {model.scene && !status && shownItem() !== node ? <a class="button small" href={withQuery(itemQuery(node, { node }))}>Show its graph</a> : null}
      </div>
      <ReasonList reasons={reasons} parents={data.before} />
      <InspectorSection title="Members" count={`${number(countEnded(t))} of ${number(t.total)}`}>
        <StackedBar counts={b.members} harmless={harmless} />
        <Legend counts={b.members} harmless={harmless} link={(s) => withQuery(jobsQuery(part, { state: s }))} />
        <p class="row muted">{data.rate ? <span class="num">{perSecondText(data.rate)} per second</span> : null}<TimeLeft of={forecast} /></p>
      </InspectorSection>
      {forecast?.waiting?.length ? <InspectorSection title="Why jobs are waiting"><WaitingList id={id} model={model} of={forecast.waiting} few={5} /></InspectorSection> : null}
      {forecast?.holds?.length ? <InspectorSection title="Holding it up"><Holds of={forecast} few={5} /></InspectorSection> : null}
      <ProgressAndLog workflowId={id} node={node} running={state === "running"} />
      {param("view") === "table" ? null : <InspectorSection title="Jobs"><FirstJobs id={id} model={model} part={part} /></InspectorSection>}
      <dl class="facts">
        <dt>Tolerates</dt><dd>{b.toleranceCount ? `${number(b.toleranceCount)} failures` : b.tolerancePercent ? `${b.tolerancePercent} % failures` : "no failures"}{t.failed > 0 && (b.toleranceCount || b.tolerancePercent) ? `: ${toleranceText(b, model)}` : ""}</dd>
        {b.producers ? <><dt>Filled by</dt><dd>{plural(b.producers, "producer")}{b.failedProducers ? `; ${number(b.failedProducers)} did not succeed, which the tolerance does not cover` : ""}</dd></> : null}
        {b.incoming ? <><dt>Being added</dt><dd>{plural(b.incoming, "more job")}</dd></> : null}
        {b.concurrency ? <><dt>Concurrency</dt><dd>{number(b.concurrency)} at a time{b.waitingForPlace ? `; ${number(b.waitingForPlace)} waiting to start` : ""}</dd></> : null}
        {b.failFast ? <><dt>Fails fast</dt><dd>{b.stopped ? `has stopped ${plural(b.stopped, "member")}; they continue when the failures are retried` : "stops its members once the failures exceed the tolerance"}</dd></> : null}
        {b.replaced ? <><dt>Replaced</dt><dd>{plural(b.replaced, "member")}, which no longer count</dd></> : null}
        {b.open ? <><dt>Open</dt><dd>does not finish until it is sealed</dd></> : null}
        {b.hold ? <><dt>Holds</dt><dd>if it fails, nodes that would be skipped wait for a decision</dd></> : null}
        {b.startedAt ? <><dt>Started</dt><dd><At at={b.startedAt} /></dd><dt>{b.finishedAt ? "Took" : "Running for"}</dt><dd>{took === undefined ? <Took from={b.startedAt} to={b.finishedAt} /> : duration(took)}</dd></> : null}
        <dt>Node</dt><dd class="num">{node}</dd>
      </dl>
      {data.nested?.length ? (
        <InspectorSection title="Batches inside" count={`${number(data.nested.length)}${data.nested.length < 1000 ? "" : "+"}`}>
          <ul class="wf-nodes">
            {data.nested.slice(0, 50).map(({ node: inner = 0, name, state: outcome, members, items = members }) => (
              <li key={inner}>
                <StateIcon state={outcome} harmless={areFailuresHarmless} />
                <NodeLink node={inner}>{name || `batch ${inner}`}</NodeLink>
                <StackedBar counts={items} harmless={toleratedIf(areFailuresHarmless || outcome === "STATE_SUCCEEDED", items)} class="thin" />
              </li>
            ))}
          </ul>
          {data.nested.length > 50 ? <p class="muted">The first 50 are shown.</p> : null}
        </InspectorSection>
      ) : null}
      <RelativeList model={model} title="Comes after" list={data.before} total={data.beforeTotal ?? 0} />
      <RelativeList model={model} title="Continues with" parent={b.state} list={data.after} total={data.afterTotal ?? 0} />
    </>
  );
}
