import type { ComponentChildren, JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Dialog } from "../components/dialog.tsx";
import { Notice } from "../components/notice.tsx";
import { toast } from "../components/toast.tsx";
import { faultsOfLimit, type Faults } from "../errtext.ts";
import { secondsOf, trimIfEdited } from "../form.ts";
import type { Limit } from "../gen/api.ts";
import { refresh } from "../live.ts";
import { Field } from "../components/field.tsx";
import { call, explain } from "../rpc.ts";
import { bareNameWarning, draftOf, limitOf, type Draft } from "./draft.ts";

/** What a person is asked in a dialog. */
export type FormRequest =
  /** was: the limit as it is; undefined for a new one. */
  | { match: string; was: Limit | undefined }
  /** A resource to close; "" if it is to be named. */
  | { resource: string };

export function Form({ asked, close }: { asked: FormRequest; close: () => void }): JSX.Element {
  return "match" in asked ? <LimitForm {...asked} close={close} /> : <CloseForm {...asked} close={close} />;
}

function LimitForm({ match, was, close }: { match: string; was: Limit | undefined; close: () => void }): JSX.Element {
  const [d, setDraft] = useState<Draft>(() => draftOf(was ?? { match }));
  const name = trimIfEdited(d.match, match);
  const { limit, faults } = limitOf({ ...d, match: name });
  const text = (field: Exclude<keyof Draft, "smooth">) => ({
    value: d[field], autocomplete: "off", spellcheck: false, onInput: (e: { currentTarget: HTMLInputElement }) => setDraft({ ...d, [field]: e.currentTarget.value }),
  });
  const save = async (): Promise<string> => {
    if (was && JSON.stringify(d) === JSON.stringify(draftOf(was))) return `The limit ${name} is unchanged`;
    // The call replaces the whole limit, so it must still be the one that was shown.
    const now = (await call("LimitService/List", {})).limits?.find((l) => l.match === name);
    if (now && !was) throw new Error("limit.match: has a limit already; edit that one");
    if (JSON.stringify(now) !== JSON.stringify(was)) throw new Error("Somebody has changed this limit since you opened it; go back to see the change");
    const { warnings = [] } = await call("LimitService/Put", { limit, overwrite: true });
    for (const warning of warnings) toast(`The limit ${name} may not do what you expect: ${warning}`, "error");
    return `${was ? "Saved" : "Created"} the limit ${name}`;
  };
  return (
    <FormDialog title={was ? `Edit the limit ${match}` : "New limit"} action={was ? "Save" : "Create limit"} state={d} own={faults} save={save} close={close}>
      {(fault) => (
        <>
          {was ? null : (
            <Field label="Resource" fault={fault("match")} hint="A resource name, such as smtp/gmail.com, or queue/…, kind/…, key/… or tenant/…. A trailing * matches every name with that prefix.">
              <input {...text("match")} autoFocus={!match} autocapitalize="off" />
            </Field>
          )}
          <div class="fields">
            <Field label="Running at once" fault={fault("running")} hint="A number or unlimited"><input {...text("running")} autoFocus={!!match} /></Field>
            <Field label="Weight" fault={fault("weight")} hint="Share of a key or tenant, 0.01 to 100"><input {...text("weight")} /></Field>
            <Field label="Starts" fault={fault("rate")} hint="A number or unlimited"><input {...text("rate")} /></Field>
            <Field label="In the time of" fault={fault("per")} hint="Such as 1m"><input {...text("per")} /></Field>
          </div>
          <Field label="They start" fault={fault("smooth")}>
            <select value={d.smooth ? "evenly" : ""} onChange={(e) => setDraft({ ...d, smooth: e.currentTarget.value !== "" })}>
              <option value="">as soon as there is room</option>
              <option value="evenly">evenly</option>
            </select>
          </Field>
          <NameWarning name={name} was={match} />
          <p class="muted">If you leave a field empty, the value of a broader matching limit applies, if there is one.</p>
        </>
      )}
    </FormDialog>
  );
}

function CloseForm({ resource, close }: { resource: string; close: () => void }): JSX.Element {
  const [text, setText] = useState(resource);
  const name = trimIfEdited(text, resource);
  const [durationText, setDurationText] = useState("1h");
  const own: Faults = {};
  const length = secondsOf(durationText, "for", own);
  const save = async (): Promise<string> => {
    await call("LimitService/Close", { resource: name, ...(length ? { for: length } : {}) });
    return `${name} is closed`;
  };
  return (
    <FormDialog title={resource ? `Close ${resource}?` : "Close a resource"} action="Close it" state={text + durationText} own={own} save={save} close={close}>
      {(fault) => (
        <>
          <p>No job that uses this resource starts until it reopens. Running jobs finish. After it reopens, concurrency starts at one job and grows by one for each job that finishes.</p>
          {resource ? null : <Field label="Resource" fault={fault("resource")}><input value={text} onInput={(e) => setText(e.currentTarget.value)} autoFocus autocomplete="off" autocapitalize="off" spellcheck={false} /></Field>}
          <Field label="For how long" fault={fault("for")} hint="Such as 30m, up to 31d"><input value={durationText} onInput={(e) => setDurationText(e.currentTarget.value)} autoFocus={!!resource} autocomplete="off" /></Field>
          <NameWarning name={name} was={resource} />
        </>
      )}
    </FormDialog>
  );
}

/** Warns of a name that the user has typed. One that the form was opened with is in use. */
function NameWarning({ name, was }: { name: string; was: string }): JSX.Element | null {
  const warning = name === was ? undefined : bareNameWarning(name);
  return warning ? <Notice kind="warn">{warning}</Notice> : null;
}

interface FormDialog {
  title: string;
  action: string;
  /** What has been typed: a change of it ends what was said about it. */
  state: unknown;
  /** What the page itself cannot understand. */
  own: Faults;
  /** Returns what it has done. */
  save: () => Promise<string>;
  close: () => void;
  /** The fields, each with its fault. */
  children: (fault: (field: string) => string | undefined) => ComponentChildren;
}

/** A dialog with fields. What is refused stands at its field, which gets the focus. */
function FormDialog({ title, action, state, own, save, close, children }: FormDialog): JSX.Element {
  const [refusal, setRefusal] = useState<{ of: unknown; faults: Faults } | undefined>(undefined);
  const [saving, setSaving] = useState(false);
  const box = useRef<HTMLFormElement>(null);
  useEffect(() => box.current?.querySelector<HTMLElement>("[aria-invalid]")?.focus(), [refusal]);
  const faults = refusal && refusal.of === state ? refusal.faults : {};
  const shown = new Set<string>();
  const fields = children((field) => {
    shown.add(field);
    return faults[field];
  });
  const submit = async (): Promise<void> => {
    if (Object.keys(own).length > 0) return setRefusal({ of: state, faults: own });
    setSaving(true);
    try {
      toast(await save());
      refresh();
      close();
    } catch (e) {
      setRefusal({ of: state, faults: faultsOfLimit(explain(e)) });
      setSaving(false);
    }
  };
  return (
    <Dialog title={title} close={close}>
      <form ref={box} method="dialog" class="stack" noValidate onSubmit={(e) => { e.preventDefault(); void submit(); }}>
        {fields}
        {Object.entries(faults).filter(([field]) => !shown.has(field)).map(([field, text]) => <Notice key={field} kind="error">{field ? `${field}: ${text}` : text}</Notice>)}
        <div class="row actions">
          <button type="button" onClick={close}>Back</button>
          <button type="submit" class="primary" disabled={saving}>{action}</button>
        </div>
      </form>
    </Dialog>
  );
}
