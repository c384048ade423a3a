import type { JSX } from "preact";
import { useLoad } from "../load.ts";
import { call } from "../rpc.ts";
import { Notice } from "./notice.tsx";

/** Warns if no worker would run a job. It also has the lists "kinds" and "queues", which inputs can offer. */
export function Unserved({ kind, queue }: { kind: string; queue: string }): JSX.Element {
  const workers = useLoad("workers", async (signal) => (await call("SessionService/List", {}, signal)).sessions ?? [], 5000).data;
  const inQueue = queue || "default";
  const isUnserved = kind !== "" && workers?.every((w) => !w.kinds?.includes(kind) || !w.queues?.includes(inQueue));
  return (
    <>
      {(["kinds", "queues"] as const).map((list) => (
        <datalist key={list} id={list}>{[...new Set(workers?.flatMap((w) => w[list] ?? []))].map((name) => <option key={name} value={name}>{name}</option>)}</datalist>
      ))}
      {isUnserved ? <Notice kind="warn">No connected worker handles the kind {kind} in the queue {inQueue}. The job will wait until one does.</Notice> : null}
    </>
  );
}
