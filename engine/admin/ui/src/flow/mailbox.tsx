// The messages of a flow, and the form to post one.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { isOperator } from "../access.ts";
import { Dialog } from "../components/dialog.tsx";
import { Field } from "../components/field.tsx";
import { parseJson, plain } from "../components/json.tsx";
import { Notice } from "../components/notice.tsx";
import { Ago } from "../components/time.tsx";
import { toast } from "../components/toast.tsx";
import { bytes, number } from "../format.ts";
import type { FlowMessage, FlowServiceGetResponse } from "../gen/api.ts";
import { refresh } from "../live.ts";
import { param, withQuery } from "../router.ts";
import { call, explain } from "../rpc.ts";
import { uuidv7 } from "../uuid.ts";

/** The word and the class of each state. */
const states: Record<string, [string, string]> = {
  MESSAGE_STATE_WAITING: ["waiting", "warn"], MESSAGE_STATE_RECEIVED: ["received", ""], MESSAGE_STATE_NO_REPLY: ["received", ""],
  MESSAGE_STATE_REPLIED: ["replied", ""], MESSAGE_STATE_REJECTED: ["rejected", "danger"], MESSAGE_STATE_UNREAD: ["unread", "danger"],
};

export function Mailbox({ flow }: { flow: FlowServiceGetResponse }): JSX.Element | null {
  const [posting, setPosting] = useState(false);
  const messages = flow.messages ?? [];
  const open = !flow.job?.finishedAt;
  if (!open && messages.length === 0 && !param("mail")) return null;
  return (
    <section class="panel" aria-labelledby="mailbox">
      <header>
        <h2 id="mailbox">Mailbox</h2>
        {flow.unread ? <span class="muted num">{number(flow.unread)} {open ? "waiting" : "unread"}</span> : null}
        {open && isOperator.value ? <button type="button" class="small" onClick={() => setPosting(true)}>Post a message</button> : null}
      </header>
      {messages.length === 0 ? <p class="body muted">No messages.</p> : <ul class="flow-mail" tabindex={0} aria-label="Messages">{messages.map((m) => <Message key={m.number} m={m} />)}</ul>}
      {flow.moreMessages || param("mail") ? (
        <div class="pager">
          <div class="row">
            {param("mail") ? <a href={withQuery({ mail: null })}>Latest messages</a> : null}
            {flow.moreMessages ? <a href={withQuery({ mail: messages.at(-1)?.number })}>Earlier messages</a> : null}
          </div>
        </div>
      ) : null}
      {posting ? <Post flow={flow} close={() => setPosting(false)} /> : null}
    </section>
  );
}

function Message({ m }: { m: FlowMessage }): JSX.Element {
  const [word, look] = states[m.state ?? ""] ?? ["", ""];
  return (
    <li>
      <div class="row"><b class="clip grow" title={`id ${m.id}`}>{m.signal}</b><span class={`tag ${look}`}>{word}</span></div>
      <div class="muted"><Ago at={m.sentAt} />{m.sentBy ? <> by <span class="muted">{m.sentBy}</span></> : null}</div>
      {m.valueSize ? <div><Value text={m.valueJson} size={m.valueSize} /></div> : null}
      {m.replySize ? <div><span class="muted">Reply: </span><Value text={m.replyJson} size={m.replySize} /></div> : null}
      {m.error ? <div class="warn-text">{m.error}</div> : null}
    </li>
  );
}

function Value({ text, size }: { text: string | undefined; size: number }): JSX.Element {
  return text ? <code>{plain(text)}</code> : <span class="muted">{bytes(size)}</span>;
}

function Post({ flow, close }: { flow: FlowServiceGetResponse; close: () => void }): JSX.Element {
  const known = [...new Set([...flow.signals ?? [], ...(flow.messages ?? []).map((m) => m.signal ?? "")])];
  const [signal, setSignal] = useState(flow.signals?.length === 1 ? flow.signals[0]! : "");
  const [value, setValue] = useState("");
  const [id] = useState(() => uuidv7(Date.now())); // if an answer is lost, a second try posts nothing twice
  const [fault, setFault] = useState<{ signal?: string; value?: string; rest?: string }>({});
  const send = async (): Promise<void> => {
    const text = value.trim();
    if (!signal) return setFault({ signal: "Name the signal" });
    if (text && !parseJson(text)) return setFault({ value: "This is not JSON; put text in double quotes" });
    try {
      const answer = await call("WorkflowService/Post", { workflowId: flow.job?.workflowId ?? "", node: flow.job?.node ?? 1, signal, id, ...(text ? { valueJson: text } : {}) });
      toast(answer.posted ? `Posted ${signal}` : `${signal} was already posted`);
      refresh();
      close();
    } catch (e) {
      setFault({ rest: explain(e) });
    }
  };
  return (
    <Dialog title="Post a message" close={close}>
      <form class="stack" onSubmit={(e) => { e.preventDefault(); void send(); }}>
        <Field label="Signal" fault={fault.signal} hint={flow.signals?.length ? `The flow is waiting for: ${flow.signals.join(", ")}` : "The message stays in the mailbox until the flow receives it."}>
          <input name="signal" list="flow-signals" value={signal} maxLength={200} autocomplete="off" onInput={(e) => setSignal(e.currentTarget.value)} />
        </Field>
        <datalist id="flow-signals">{known.map((s) => <option key={s} value={s} />)}</datalist>
        <Field label="Value as JSON (optional)" fault={fault.value}>
          <textarea name="value" class="mono" rows={4} value={value} onInput={(e) => setValue(e.currentTarget.value)} />
        </Field>
        {fault.rest ? <Notice kind="error">{fault.rest}</Notice> : null}
        <div class="row actions"><button type="button" onClick={close}>Cancel</button><button type="submit" class="primary">Post</button></div>
      </form>
    </Dialog>
  );
}
