// The unread messages of a flow by signal, and the ways to drop or redirect them.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { isOperator } from "../access.ts";
import { perform } from "../perform.ts";
import { confirm, Dialog } from "../components/dialog.tsx";
import { Field } from "../components/field.tsx";
import { Notice } from "../components/notice.tsx";
import { Ago } from "../components/time.tsx";
import { toast } from "../components/toast.tsx";
import { bytes, number, plural } from "../format.ts";
import type { FlowServiceGetResponse, UnreadSelection, UnreadSignal } from "../gen/api.ts";
import { refresh } from "../live.ts";
import { call, explain } from "../rpc.ts";
import { RecipientOptions, recipientsOf } from "./post.tsx";
import type { Subject } from "./subject.ts";

export function Unread({ flow, subject }: { flow: FlowServiceGetResponse; subject: Subject }): JSX.Element | null {
  const [moving, setMoving] = useState<UnreadSignal | undefined>(undefined);
  const signals = flow.unreadSignals ?? [];
  const id = subject.job.id ?? "";
  return (
    <>
      {signals.length > 0 ? (
        <ul class="flow-mail flow-unread" tabindex={0} aria-label="Unread messages by signal">
          {signals.map((s) => (
            <li key={s.signal}>
              <div class="row">
                <b class="clip grow" title={s.signal}>{s.signal}</b>
                {s.filling ? <span class="tag warn">filling up</span> : null}
                {isOperator.value ? (
                  <>
                    <button type="button" class="small" aria-label={`Redirect ${s.signal}`} onClick={() => setMoving(s)}>Redirect</button>
                    <button type="button" class="small danger" aria-label={`Drop ${s.signal}`} onClick={() => void drop({ id, signal: s.signal ?? "" }, `all unread messages of ${s.signal}`, subject)}>Drop</button>
                  </>
                ) : null}
              </div>
              <div class="muted">{number(s.messages)} unread, {bytes(Number(s.bytes ?? 0))}, the oldest from <Ago at={s.oldest} /></div>
            </li>
          ))}
        </ul>
      ) : null}
      {moving ? <Redirect unread={moving} flow={flow} subject={subject} close={() => setMoving(undefined)} /> : null}
    </>
  );
}

/** Asks, and drops unread messages. What names them in the question. */
export async function drop(messages: UnreadSelection, what: string, subject: Subject): Promise<void> {
  const answer = await confirm({
    title: `Drop ${what}?`,
    text: `${subject.label} will never receive the dropped messages. A sender that is waiting for a reply gets your note as a rejection.`,
    action: "Drop",
    danger: true,
    note: true,
  });
  if (!answer) return;
  await perform(
    () => call("FlowService/DropMessages", { messages, note: answer.note }),
    ({ dropped }) => (dropped ? `Dropped ${plural(dropped, "message")} of ${subject.label}` : { warning: "Nothing was dropped: the messages are no longer unread" }),
  );
}

/** The choice of a recipient that is typed in. */
const ANOTHER = -1;

function Redirect({ unread, flow, subject, close }: { unread: UnreadSignal; flow: FlowServiceGetResponse; subject: Subject; close: () => void }): JSX.Element {
  const from = unread.signal ?? "";
  const [recipients] = useState(() => recipientsOf(flow, subject));
  const [node, setNode] = useState((recipients.find((r) => r.signals.includes(from)) ?? recipients[0]!).node);
  const [signal, setSignal] = useState(from);
  const [other, setOther] = useState("");
  const [note, setNote] = useState("");
  const [fault, setFault] = useState("");
  const to = recipients.find((r) => r.node === node);
  const unchanged = to === recipients[0] && signal === from;
  const send = async (): Promise<void> => {
    try {
      const toId = to ? (to === recipients[0] ? "" : `${subject.job.workflowId}/${node}`) : await flowId(other.trim());
      const { redirected } = await call("FlowService/RedirectMessages", { messages: { id: subject.job.id ?? "", signal: from }, toId, toSignal: signal === from ? "" : signal, note });
      if (redirected) toast(`Redirected ${plural(redirected, "message")} to ${to?.label ?? other}, as ${signal}`);
      else toast("Nothing was redirected: the messages are no longer unread", "error");
      refresh();
      close();
    } catch (e) {
      setFault(explain(e));
    }
  };
  return (
    <Dialog title={`Redirect all unread messages of ${from}`} close={close}>
      <form class="stack" onSubmit={(e) => { e.preventDefault(); void send(); }}>
        <Field label="To the flow">
          <select name="to" value={node} onChange={(e) => setNode(Number(e.currentTarget.value))}>
            <RecipientOptions of={recipients} />
            <option value={ANOTHER}>Another flow</option>
          </select>
        </Field>
        {to ? null : <Field label="Its unique key or id"><input name="other" required value={other} autocomplete="off" onInput={(e) => setOther(e.currentTarget.value)} /></Field>}
        <Field label="As the signal" hint={unchanged ? "Choose another flow, another signal, or both." : undefined}>
          <input name="signal" required list="flow-awaited" value={signal} maxLength={200} autocomplete="off" onInput={(e) => setSignal(e.currentTarget.value)} />
        </Field>
        <datalist id="flow-awaited">{to?.signals.map((s) => <option key={s} value={s} />)}</datalist>
        <Field label="Note for the record"><input name="note" value={note} maxLength={500} onInput={(e) => setNote(e.currentTarget.value)} /></Field>
        {fault ? <Notice kind="error">{fault}</Notice> : null}
        <div class="row actions"><button type="button" onClick={close}>Back</button><button type="submit" class="primary" disabled={unchanged}>Redirect</button></div>
      </form>
    </Dialog>
  );
}

/** The id of the flow that a text names, which is an id or a unique key. */
async function flowId(text: string): Promise<string> {
  if (/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(\/\d+)?$/i.test(text)) return text;
  const { workflowId } = await call("WorkflowService/Find", { unique: text });
  if (!workflowId) throw new Error(`no run has the unique key ${text}`);
  return workflowId;
}
