import type { JSX } from "preact";
import { loadBundle } from "./bundle.ts";
import { Loading } from "./components/notice.tsx";
import type { FlowPageProps } from "./flow/props.ts";
import { useLoad } from "./load.ts";

/** The page of a flow. It is a file of its own, loaded when it is shown. */
export function Flow(of: FlowPageProps): JSX.Element {
  const part = useLoad("flow", () => loadBundle("flow", () => import("./flow/index.tsx")));
  return part.data ? <part.data.FlowPage {...of} /> : <Loading of={part}>{() => null}</Loading>;
}
