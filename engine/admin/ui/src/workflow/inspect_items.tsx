// The items behind a stage or a merged batch, with the failed ones first. Each leads to its own graph.
import type { JSX } from "preact";
import { firstLine } from "../components/failure.tsx";
import { LongName } from "../components/longname.tsx";
import { Failure } from "../components/notice.tsx";
import { StackedBar, StateIcon, toleratedIf } from "../components/state.tsx";
import type { Batch, MembersResponse, State } from "../gen/api.ts";
import { harmlessClass } from "../jobrow.tsx";
import { useLoad, type Loaded } from "../load.ts";
import { CARD_OPTIONS } from "../plan.ts";
import { withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { stateName, stateOf } from "../state.ts";
import { rescanMs } from "./causes.tsx";
import { itemQuery } from "./choice.ts";
import type { Card } from "./graph.ts";
import { filterOfPart, ListLinks, readFirstJobs } from "./jobs.tsx";
import type { Model } from "./model.ts";
import { chosenStates } from "./opened.tsx";
import { isHarmless, type CardStatus } from "./status.ts";

const MAX_JOBS_SHOWN = 20;
const MAX_BATCHES_SHOWN = 100;
/** The states whose batches are listed before the others. */
const FIRST_STATES: State[] = ["STATE_FAILED", "STATE_RUNNING"];

interface Props {
  id: string;
  card: Card;
  model: Model;
}

function ReadStatus({ read }: { read: Loaded<unknown> }): JSX.Element | null {
  return read.error ? <Failure error={read.error} retry={read.reload} /> : read.data ? null : <p class="loading" role="status">Loading…</p>;
}

/** The jobs of a stage in the chosen states. Each is named after its batch. */
export function StageItems({ id, card, model }: Props): JSX.Element {
  const part = { card: card.first };
  const filter = { ...filterOfPart(id, part), states: [...chosenStates()].flatMap((s) => stateOf(s) ?? []) };
  const read = useLoad(`items ${JSON.stringify(filter)} ${model.running}`, (signal) => readFirstJobs(filter, MAX_JOBS_SHOWN, signal), rescanMs(model));
  return (
    <>
      <ReadStatus read={read} />
      {read.data?.rows.length === 0 ? <p class="muted">No job matches.</p> : null}
      <ul class="wf-nodes wf-items">
        {read.data?.rows.map(({ node = 0, batch = 0, batchPath, name, state, error }, i) => (
          <li key={node} class={harmlessClass(read.data!.rows[i]!)}>
            <StateIcon state={state} />
            <a href={withQuery(itemQuery(batch, { ...part, node }))}><LongName text={batchPath || `batch ${batch}`} />{name && name !== card.label ? <span class="muted"> {name}</span> : null}</a>
            {error && (state === "STATE_FAILED" || state === "STATE_RETRYABLE") ? <span class="mono wf-err" title={firstLine(error)}>{firstLine(error)}</span> : null}
          </li>
        ))}
      </ul>
      <ListLinks part={part} />
    </>
  );
}

/** Reads the first batches of a card. In a large run, a page may end early, even before its first match. */
async function readBatches(id: string, card: Card, firstStates: State[], signal: AbortSignal): Promise<Batch[]> {
  const batches = new Map<number | undefined, Batch>();
  for (const states of [...firstStates.map((state) => [state]), []]) {
    for (let pageToken: string | undefined = ""; pageToken !== undefined && batches.size < MAX_BATCHES_SHOWN;) {
      const page: MembersResponse = await call("WorkflowService/Members", { workflowId: id, ...CARD_OPTIONS, group: card.index, states, pageSize: MAX_BATCHES_SHOWN, pageToken }, signal);
      for (const batch of page.batches ?? []) batches.set(batch.node, batch);
      pageToken = page.nextPageToken || undefined;
    }
  }
  return [...batches.values()].slice(0, MAX_BATCHES_SHOWN);
}

/** The batches on a card of several. */
export function MergedBatches({ id, card, model, status }: Props & { status: CardStatus }): JSX.Element {
  // A search for a state that no batch has would scan the whole card.
  const firstStates = FIRST_STATES.filter((state) => status.batches?.[stateName(state)] !== 0);
  const read = useLoad(`batches ${id} ${card.index} ${model.running} ${firstStates.join()}`, (signal) => readBatches(id, card, firstStates, signal), rescanMs(model));
  return (
    <>
      <ReadStatus read={read} />
      <ul class="wf-nodes">
        {read.data?.map(({ node = 0, name, state, items, members }) => (
          <li key={node}>
            <StateIcon state={state} harmless={isHarmless(status)} />
            <a class="clip" href={withQuery(itemQuery(node, { card: card.first, node }))}>{name || `batch ${node}`}</a>
            <StackedBar counts={items ?? members} harmless={toleratedIf(state === "STATE_SUCCEEDED" || isHarmless(status), items ?? members)} class="thin" />
          </li>
        ))}
      </ul>
      {read.data && read.data.length < card.size ? <p class="muted">The first {read.data.length} are listed.</p> : null}
    </>
  );
}
