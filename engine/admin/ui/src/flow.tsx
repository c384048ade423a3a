import type { ComponentChildren, JSX } from "preact";
import { Loading } from "./components/notice.tsx";
import { useLoad } from "./load.ts";
import { RpcError } from "./rpc.ts";

/** A flow, with what its page shows below the calls and below the mailbox. */
export interface FlowOf {
  workflowId: string;
  node: number;
  main?: ComponentChildren;
  side?: ComponentChildren;
}

/** The calls, state and mailbox of a flow. It is a file of its own, loaded when a page shows it. */
export function Flow(of: FlowOf): JSX.Element {
  const part = useLoad("flow", () => import("./flow/index.tsx").catch(() => Promise.reject(new RpcError("offline", "this page did not load; reload it"))));
  return <Loading of={part}>{({ Panels }) => <Panels {...of} />}</Loading>;
}
