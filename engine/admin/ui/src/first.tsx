import type { JSX } from "preact";
import { loadBundle } from "./bundle.ts";
import { useLoad } from "./load.ts";

/** What to do on an engine that has seen no job yet. It is a file of its own, loaded when a page shows it. */
export function FirstJob(): JSX.Element | null {
  const part = useLoad("first", () => loadBundle("first", () => import("./first/index.tsx")));
  return part.data ? <part.data.Lesson /> : null;
}
