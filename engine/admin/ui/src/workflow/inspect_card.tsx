import type { JSX } from "preact";
import { LongName } from "../components/longname.tsx";
import { StateIcon } from "../components/state.tsx";
import { kindLabel, number } from "../format.ts";
import { setQuery } from "../router.ts";
import { choiceWord, states } from "../state.ts";
import { numbersIn, toggleNumber } from "./choice.ts";
import { isStage, type Card } from "./graph.ts";
import { canOpen } from "./graphview.tsx";
import { MergedBatches, StageItems } from "./inspect_items.tsx";
import { InspectorSection } from "./inspect_parts.tsx";
import { FirstJobs } from "./jobs.tsx";
import { countEnded, isHarmless } from "./status.ts";
import type { Model, Scene } from "./model.ts";
import { chosenStates, toggleState } from "./opened.tsx";

export function InspectCard({ id, card, model, scene }: { id: string; card: Card; model: Model; scene: Scene }): JSX.Element {
  const status = scene.statuses[card.index]!.value;
  const t = status.counts;
  const open = numbersIn("open").has(card.first);
  const shown = chosenStates();
  const hasItems = card.isBatch || isStage(scene.graph, card);
  const actions = (
    <div class="row">
      {canOpen(scene.graph, card.index) ? <button type="button" class="small" aria-pressed={open} onClick={() => toggleNumber("open", card.first)}>{open ? "Close the card" : "Open the card"}</button> : null}
      <button type="button" class="small" title="Show only this card, with everything before and after it" onClick={() => setQuery({ only: `c${card.first}`, side: null, view: null, cam: null })}>Isolate</button>
    </div>
  );
  const stateFilter = (
    <div class="wf-states" role="group" aria-label="Show only">
      {states.filter((s) => t[s] > 0 || shown.has(s)).map((s) => (
        <button key={s} type="button" class={shown.has(s) ? "small on" : "small"} aria-pressed={shown.has(s)} onClick={() => toggleState(s)}>
          <StateIcon state={s} harmless={isHarmless(status)} /><span class="num">{number(t[s])}</span> {choiceWord(s)}
        </button>
      ))}
    </div>
  );
  // The items come first, so that the failed ones are visible on a low screen.
  if (hasItems) {
    return (
      <>
        <div class="wf-what">
          <h2><LongName text={card.label} /></h2>
          <p class="muted">{number(card.isBatch ? card.size : scene.graph.cards[card.box]!.size)} items. Select one to see its graph.</p>
        </div>
        <div class="wf-part">
          {card.isBatch ? <MergedBatches id={id} card={card} model={model} status={status} /> : <>{stateFilter}<StageItems id={id} card={card} model={model} /></>}
        </div>
        {actions}
      </>
    );
  }
  return (
    <>
      <div class="wf-what">
        <h2><LongName text={card.label} /></h2>
        <p class="muted">{number(card.size)} {card.kind ? <>jobs of kind <b>{kindLabel(card.kind)}</b></> : "nodes"} in the same place in the graph</p>
      </div>
      {actions}
      <InspectorSection title="By state" count={`${number(countEnded(t))} of ${number(t.total)} ended`}>{stateFilter}</InspectorSection>
      <InspectorSection title="Jobs"><FirstJobs id={id} model={model} part={{ card: card.first }} /></InspectorSection>
    </>
  );
}
