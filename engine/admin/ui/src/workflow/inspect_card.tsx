import type { JSX } from "preact";
import { Failure } from "../components/notice.tsx";
import { StackedBar, StateIcon } from "../components/state.tsx";
import { kindLabel, number } from "../format.ts";
import { useLoad } from "../load.ts";
import { call } from "../rpc.ts";
import { setQuery, withQuery } from "../router.ts";
import { choiceWord, stateOf, states } from "../state.ts";
import { numbersIn, toggleNumber } from "./choice.ts";
import type { Card } from "./graph.ts";
import { canOpen } from "./graphview.tsx";
import { InspectorSection } from "./inspect_parts.tsx";
import { FirstJobs } from "./jobs.tsx";
import { countEnded } from "./status.ts";
import { CARD_OPTIONS } from "../plan.ts";
import type { Model, Scene } from "./model.ts";
import { chosenStates, toggleState } from "./opened.tsx";

export function InspectCard({ id, card, model, scene }: { id: string; card: Card; model: Model; scene: Scene }): JSX.Element {
  const status = scene.statuses[card.index]!.value;
  const t = status.counts;
  const open = numbersIn("open").has(card.first);
  const shown = chosenStates();
  const part = { card: card.first };
  return (
    <>
      <div class="wf-what">
        <h2>{card.label}</h2>
        <p class="muted">{number(card.size)} {card.isBatch ? "batches" : card.kind ? <>jobs of kind <b>{kindLabel(card.kind)}</b></> : "nodes"} in the same place in the graph</p>
      </div>
      <div class="row">
        {canOpen(scene.graph, card.index) ? <button type="button" class="small" aria-pressed={open} onClick={() => toggleNumber("open", card.first)}>{open ? "Close the card" : "Open the card"}</button> : null}
        <button type="button" class="small" title="Show only this card, with everything before and after it" onClick={() => setQuery({ only: `c${card.first}`, view: null, cam: null })}>Isolate</button>
      </div>
      <InspectorSection title="By state" count={`${number(countEnded(t))} of ${number(t.total)} ended`}>
        <div class="wf-states" role="group" aria-label="Show only">
          {states.filter((s) => t[s] > 0).map((s) => (
            <button key={s} type="button" class={shown.has(s) ? "small on" : "small"} aria-pressed={shown.has(s)} onClick={() => toggleState(s)}>
              <StateIcon state={s} /><span class="num">{number(t[s])}</span> {choiceWord(s)}
            </button>
          ))}
        </div>
      </InspectorSection>
      {card.isBatch ? <Batches id={id} card={card} ended={countEnded(t)} /> : <InspectorSection title="Jobs"><FirstJobs id={id} model={model} part={part} /></InspectorSection>}
    </>
  );
}

const MAX_BATCHES_SHOWN = 100;

/** The batches on a card of several, in the chosen states. */
function Batches({ id, card, ended }: { id: string; card: Card; ended: number }): JSX.Element {
  const wanted = [...chosenStates()].flatMap((s) => stateOf(s) ?? []);
  const request = { workflowId: id, ...CARD_OPTIONS, group: card.index, states: wanted, pageSize: MAX_BATCHES_SHOWN };
  const read = useLoad(`batches ${JSON.stringify(request)} ${ended === card.size}`, (signal) => call("WorkflowService/Members", request, signal), ended < card.size ? 2500 : undefined);
  return (
    <InspectorSection title="Batches">
      {read.error ? <Failure error={read.error} retry={read.reload} /> : null}
      <ul class="wf-nodes">
        {read.data?.batches?.map((b) => (
          <li key={b.node}>
            <StateIcon state={b.state} />
            <a class="clip" href={withQuery({ fold: null, sel: `c${card.first}.${b.node}` })}>{b.name || `batch ${b.node}`}</a>
            <StackedBar counts={b.items ?? b.members} class="thin" />
          </li>
        ))}
      </ul>
      {read.data?.nextPageToken ? <p class="muted">The first {MAX_BATCHES_SHOWN} are shown. Choose a state to see others.</p> : null}
    </InspectorSection>
  );
}
