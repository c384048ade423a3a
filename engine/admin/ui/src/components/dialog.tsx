import { computed, signal } from "@preact/signals";
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { planDespite, type ShownPlan } from "../despite.ts";
import type { Plan } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { confirmationOf } from "../plan.ts";
import { Despite } from "./despite.tsx";
import { Field, useSettled } from "./field.tsx";
import { PlanNotes } from "./plannotes.tsx";
import { toast } from "./toast.tsx";

/** A question before something is done. */
export interface Question {
  title: string;
  text?: ComponentChildren;
  /** Word on the button that does it: "Cancel jobs". */
  action: string;
  danger?: boolean;
  /** Asks for a note that the record keeps. */
  note?: boolean;
  /** Asks for one line; its label. */
  field?: string;
  /** Asks for more lines, by name. */
  inputs?: Input[];
  /** A number that must be typed first, so that nobody does it by habit. */
  typed?: string;
  options?: Option[];
  /** The ID of the run whose jobs would run again. Its graph previews the plan, and the button states the number of jobs. */
  repairs?: string;
  /** Asks the engine what would happen with these options. Its notes are shown, and what it would refuse cannot be confirmed. */
  plan?: (options: Options, signal: AbortSignal, despite: string[], inputs: Answer["inputs"]) => Promise<ShownPlan>;
  /** Replaces the title and the action, if they have a count that depends on the plan. */
  wording?: (plan: Plan) => Pick<Question, "title" | "action">;
  /** The names for the field despite that are known before the plan. */
  despite?: string[];
  /** If set, each of those names and the plan's has a checkbox, with this initial state. */
  isNameTicked?: (name: string) => boolean;
  /** Set if the question is asked again, because the engine has refused the first answer. */
  refused?: { answer: Answer; reason: string };
}

/** A checkbox. While it is ticked, its text and action replace those of the question. */
export interface Option {
  name: string;
  /** An option with an empty label is hidden. */
  label: string | ((plan: Plan, isTicked: boolean) => string);
  /** Its initial state. */
  isTicked?: boolean;
  /** The name of an option that is cleared when this one is ticked. */
  or?: string;
  text?: string;
  action?: string;
}

/** Which options are ticked, by name. */
export type Options = Record<string, boolean>;

/** A line that a question asks for. */
export interface Input {
  name: string;
  label: string;
  value?: string;
  required?: boolean;
  /** It is a text area for JSON. */
  isCode?: boolean;
  /** Values to choose from. Others may be typed. */
  offers?: string[];
  /** The only possible values, each with its label. */
  choices?: [value: string, label: string][];
  hint?: string;
  /** The plan depends on it. */
  isPlanned?: boolean;
  /** Says what is wrong with a value. */
  fault?: (text: string) => string | undefined;
}

export interface Answer {
  note: string;
  field: string;
  inputs: Record<string, string>;
  options: Options;
  /** The names that the user has seen and accepted. */
  despite: string[];
}

const openQuestion = signal<{ id: number; question: Question; settle: (a: Answer | undefined) => void } | undefined>(undefined);

/** The run whose page is open, if that page has a graph. */
export const graphRunId = signal("");
/** Whether the open question is shown beside that graph, and not over the page. */
export const isPreviewing = computed(() => openQuestion.value?.question.repairs === graphRunId.value);
export const previewedPlan = signal<Plan | undefined>(undefined);

let questionCount = 0;

/** Asks a person; undefined means no. */
export function confirm(question: Question): Promise<Answer | undefined> {
  return new Promise((settle) => {
    openQuestion.peek()?.settle(undefined);
    openQuestion.value = { id: ++questionCount, question, settle };
  });
}

/** Closes the open question. Without an answer, it is declined. */
export function answerQuestion(a?: Answer): void {
  openQuestion.peek()?.settle(a);
  openQuestion.value = undefined;
}

/** Where questions appear: once in the frame, and once docked beside a graph. */
export function Questions({ isDocked = false }: { isDocked?: boolean }): JSX.Element | null {
  const now = openQuestion.value;
  return now && isDocked === isPreviewing.value ? <Ask key={now.id} question={now.question} isDocked={isDocked} /> : null;
}

function Ask({ question, isDocked }: { question: Question; isDocked: boolean }): JSX.Element {
  const earlier = question.refused?.answer;
  const [note, setNote] = useState(earlier?.note ?? "");
  const [field, setField] = useState(earlier?.field ?? "");
  const [typed, setTyped] = useState("");
  const [options, setOptions] = useState<Options>(earlier?.options ?? Object.fromEntries((question.options ?? []).map((o) => [o.name, o.isTicked ?? false])));
  const [inputs, setInputs] = useState<Answer["inputs"]>(Object.fromEntries((question.inputs ?? []).map((i) => [i.name, i.value ?? ""])));
  const areInputsValid = (question.inputs ?? []).every((i) => (inputs[i.name] || !i.required) && !i.fault?.(inputs[i.name]!));
  const [nameTicks, setNameTicks] = useState<ReadonlyMap<string, boolean>>(new Map());
  const isAccepted = (name: string): boolean => nameTicks.get(name) ?? question.isNameTicked?.(name) ?? true;
  const plannedInputs = JSON.stringify(Object.fromEntries((question.inputs ?? []).filter((i) => i.isPlanned).map((i) => [i.name, inputs[i.name]])));
  const settledInputs = useSettled(plannedInputs);
  const planned = useLoad(question.plan ? JSON.stringify([options, settledInputs, ...nameTicks]) : "", (signal) => {
    return planDespite((despite) => question.plan!(options, signal, despite, JSON.parse(settledInputs)), question.despite ?? [], isAccepted);
  });
  const plan = planned.error ? {} : planned.data ?? {};
  const names = planned.data?.despite ?? question.despite ?? [];
  const despite = names.filter(isAccepted);
  const labelOf = ({ name, label }: Option): string => (typeof label === "string" ? label : label(planned.data ?? {}, options[name] ?? false));
  const { title, text, action } = { ...question, ...(planned.data && question.wording?.(planned.data)), ...question.options?.find((o) => options[o.name]) };
  const isRisky = question.danger || options.downstream || plan.repeats || plan.inDoubt || despite.length > 0;
  // The button waits for the plan of the options as they are, so that nobody confirms what they have not been told.
  const isWaitingForPlan = settledInputs !== plannedInputs || (question.plan !== undefined && !planned.error && (planned.data === undefined || planned.stale));
  const canConfirm = areInputsValid && !isWaitingForPlan && !plan.refused && !plan.isIncomplete && (!question.typed || typed.replace(/[\s,.]/g, "") === question.typed);
  const counted = question.repairs && confirmationOf(plan, question.danger || options.downstream);
  const submit = async (): Promise<void> => {
    // More jobs may have succeeded since the plan was made.
    const latest = question.repairs ? await question.plan?.(options, new AbortController().signal, despite, inputs).catch(() => plan) : plan;
    if (openQuestion.peek()?.question !== question) return;
    if (Number(latest?.repeats ?? 0) <= Number(plan.repeats ?? 0)) return answerQuestion({ note: note.trim(), field: field.trim(), inputs, options, despite });
    toast("More jobs would now be repeated; confirm again", "error");
    planned.reload();
  };
  useEffect(() => {
    previewedPlan.value = isDocked && !planned.error ? planned.data : undefined;
    return () => { previewedPlan.value = undefined; };
  }, [planned.data, planned.error]);
  return (
    <Dialog isDocked={isDocked} title={title} close={() => answerQuestion()}>
      <form method="dialog" class={question.plan ? "stack planned" : "stack"} onSubmit={(e) => { e.preventDefault(); if (canConfirm) void submit(); }}>
        {text ? <div>{text}</div> : null}
        {question.field ? (
          <label class="field">{question.field}
            <input value={field} onInput={(e) => setField(e.currentTarget.value)} autoFocus />
          </label>
        ) : null}
        {question.inputs?.map((i, place) => (
          <Field key={i.name} label={i.label} fault={i.fault?.(inputs[i.name]!)} hint={i.offers?.length ? `For example: ${i.offers.slice(0, 8).join(", ")}` : i.hint}>
            {controlOf(i, inputs[i.name]!, place === 0, (value) => setInputs({ ...inputs, [i.name]: value }))}
          </Field>
        ))}
        {question.inputs?.map((i) => <datalist key={i.name} id={`offers-${i.name}`}>{i.offers?.map((offer) => <option key={offer} value={offer} />)}</datalist>)}
        {question.options?.filter(labelOf).map((o) => (
          <label key={o.name} class="row">
            <input type="checkbox" checked={options[o.name] ?? false} onChange={(e) => setOptions({ ...options, [o.or ?? o.name]: false, [o.name]: e.currentTarget.checked })} />
            <span class="grow">{labelOf(o)}</span>
          </label>
        ))}
        {question.refused ? <p class="warn-text">Nothing was changed: {question.refused.reason}.</p> : null}
        <Despite names={names} choice={question.isNameTicked && { accepted: despite, set: (name, isTicked) => setNameTicks(new Map(nameTicks).set(name, isTicked)) }} />
        <PlanNotes plan={plan} error={planned.error} />
        {question.note ? (
          <label class="field">Note for the record
            <input value={note} maxLength={500} onInput={(e) => setNote(e.currentTarget.value)} autoFocus={!question.field && !question.inputs} />
          </label>
        ) : null}
        {question.typed ? (
          <label class="field">Type {question.typed} to confirm
            <input value={typed} inputMode="numeric" autocomplete="off" onInput={(e) => setTyped(e.currentTarget.value)} />
          </label>
        ) : null}
        <div class="row actions">
          <button type="button" onClick={() => answerQuestion()}>Back</button>
          <button type="submit" disabled={!canConfirm} class={isRisky ? "primary danger" : "primary"} autoFocus={!question.note && !question.field && !question.inputs}>{counted || action}</button>
        </div>
      </form>
    </Dialog>
  );
}

function controlOf({ name, isCode, choices }: Input, value: string, isFirst: boolean, set: (value: string) => void): JSX.Element {
  const read = (e: { currentTarget: { value: string } }): void => set(e.currentTarget.value);
  const common = { name, value, [choices ? "onChange" : "onInput"]: read };
  if (isCode) return <textarea {...common} class="mono" rows={Math.min(Math.max(value.split("\n").length, 2), 10)} spellcheck={false} />;
  if (choices) return <select {...common} autoFocus={isFirst}>{choices.map(([choice, label]) => <option key={choice} value={choice}>{label}</option>)}</select>;
  return <input {...common} list={`offers-${name}`} autocomplete="off" autocapitalize="off" autoFocus={isFirst} />;
}

/** A window over the page that keeps the focus until it is closed. A docked one leaves the page usable. */
export function Dialog({ title, close, wide, isDocked, children }: { title: string; isDocked?: boolean; close: () => void; wide?: boolean; children: ComponentChildren }): JSX.Element {
  const box = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    const was = document.activeElement;
    box.current?.[isDocked ? "show" : "showModal"]();
    if (isDocked && navigator.maxTouchPoints > 0) box.current?.focus(); // an on-screen keyboard would cover the graph
    return () => {
      if (was instanceof HTMLElement && was.isConnected) was.focus();
    };
  }, []);
  return (
    <dialog
      ref={box} class={isDocked ? "wf-inspector" : wide ? "wide" : ""} aria-labelledby="dialog-title"
      onCancel={(e) => { e.preventDefault(); close(); }}
      onClick={(e) => { if (e.target === e.currentTarget && !isDocked) close(); }}
    >
      <div class="stack inner">
        <h2 id="dialog-title">{title}</h2>
        {children}
      </div>
    </dialog>
  );
}
