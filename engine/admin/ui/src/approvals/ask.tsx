import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { Field } from "../components/field.tsx";
import { Notice } from "../components/notice.tsx";
import { faultsOfDecision, type Faults } from "../errtext.ts";
import type { Decision, Field as Asked, Question } from "../gen/api.ts";
import { explain } from "../rpc.ts";

/** What a question wants to know, and the two answers. */
export function Ask({ question, decide, back }: { question: Question; decide: (d: Decision) => Promise<void>; back?: () => void }): JSX.Element {
  const [values, setValues] = useState<Record<string, string>>(() => Object.fromEntries((question.fields ?? []).map((f) => [f.name ?? "", f.value ?? ""])));
  const [note, setNote] = useState("");
  const [refusing, setRefusing] = useState(false);
  const [faults, setFaults] = useState<Faults>({});
  const [sending, setSending] = useState(false);
  const noteInput = useRef<HTMLInputElement>(null);
  const send = async (): Promise<void> => {
    if (refusing && !note.trim()) return setFaults({ note: "Say why" });
    setSending(true);
    try {
      await decide(refusing ? { reject: note.trim() } : { note: note.trim(), valuesJson: JSON.stringify(values) });
    } catch (e) {
      setFaults(faultsOfDecision(explain(e), Object.keys(values)));
    }
    setSending(false);
  };
  const rest = faults[""];
  return (
    <form class="stack" onSubmit={(e) => { e.preventDefault(); void send(); }}>
      {question.text ? <p class="told">{question.text}</p> : null}
      {refusing ? null : question.fields?.map((f) => (
        <Field key={f.name} label={(f.label || f.name) + (f.required ? "" : " (optional)")} fault={faults[f.name ?? ""]}>
          {input(f, values[f.name ?? ""] ?? "", (v) => setValues({ ...values, [f.name ?? ""]: v }))}
        </Field>
      ))}
      <Field label={refusing ? "Why not?" : "Note (optional)"} fault={faults["note"]}>
        <input value={note} maxLength={500} onInput={(e) => setNote(e.currentTarget.value)} ref={noteInput} />
      </Field>
      {rest ? <Notice kind="error">{rest}</Notice> : null}
      <div class="row actions">
        {refusing
          ? <button type="button" onClick={() => { setRefusing(false); setFaults({}); }}>Back</button>
          : <>{back ? <button type="button" onClick={back}>Decide later</button> : null}<button type="button" onClick={() => { setRefusing(true); setFaults({}); noteInput.current?.focus(); }}>Reject…</button></>}
        <button type="submit" disabled={sending} class={refusing ? "primary danger" : "primary"}>{refusing ? "Reject" : "Approve"}</button>
      </div>
    </form>
  );
}

function input(f: Asked, value: string, set: (v: string) => void): JSX.Element {
  if (f.choices?.length) {
    return (
      <select value={value} onChange={(e) => set(e.currentTarget.value)}>
        {value === "" || !f.required ? <option value="" /> : null}
        {f.choices.map((c) => <option key={c} value={c}>{c}</option>)}
      </select>
    );
  }
  const typed = { value, onInput: (e: { currentTarget: { value: string } }) => set(e.currentTarget.value) };
  switch (f.type) {
    case "FIELD_TYPE_LINES": return <textarea rows={4} {...typed} />;
    case "FIELD_TYPE_NUMBER": return <input inputMode="decimal" autocomplete="off" {...typed} />;
    case "FIELD_TYPE_YES_NO": return <input type="checkbox" checked={value === "true" || value === "yes"} onChange={(e) => set(e.currentTarget.checked ? "true" : "false")} />;
    default: return <input {...typed} />;
  }
}
