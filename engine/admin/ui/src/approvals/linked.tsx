import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Loading } from "../components/notice.tsx";
import { useLoad } from "../load.ts";
import { call } from "../rpc.ts";
import { Ask } from "./ask.tsx";
import { outcome } from "./outcome.ts";

/** The question of a link, for somebody without an account. */
export function Linked({ link }: { link: string }): JSX.Element {
  const read = useLoad(`link ${link}`, (signal) => call("ApprovalService/Open", { link }, signal), 5000);
  const [outcomeText, setOutcomeText] = useState("");
  const title = read.data?.question?.title ?? "";
  useEffect(() => { if (title) document.title = title; }, [title]);
  return (
    <div class="panel stack">
      <Loading of={read}>
        {(q) => (
          <>
            <h1>{title}</h1>
            {outcomeText || q.state
              ? <><p role="status">{outcomeText || outcome(q.state, q.error)}</p><p class="muted">You can close this page.</p></>
              : <Ask
                  question={q.question ?? {}}
                  decide={async (decision) => {
                    const a = await call("ApprovalService/Answer", { link, decision });
                    setOutcomeText(outcome(a.state, a.error, a.notTaken));
                  }}
                />}
            {q.by ? <p class="muted">This link is for {q.by}.</p> : null}
          </>
        )}
      </Loading>
    </div>
  );
}
