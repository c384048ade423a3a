// The button that saves all rows of a list. What writes the file is loaded when it is pressed.
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { loadBundle } from "./bundle.ts";
import { Icon } from "./components/icon.tsx";
import { toast } from "./components/toast.tsx";
import type { Source } from "./csv/source.ts";
import { number } from "./format.ts";
import { explain, isAbort } from "./rpc.ts";

export function Export({ name, from }: { name: string; from: Source }): JSX.Element {
  const [rows, setRows] = useState<number | undefined>(undefined);
  const running = useRef<AbortController>(undefined);
  useEffect(() => () => running.current?.abort(), []);
  const save = async (): Promise<void> => {
    running.current = new AbortController();
    setRows(0);
    try {
      await (await loadBundle("csv", () => import("./csv/index.tsx"))).save(name, from, running.current.signal, setRows);
    } catch (e) {
      toast(isAbort(e) ? "The export was stopped, and nothing was saved" : `Nothing was saved: ${explain(e)}`, "error");
    }
    setRows(undefined);
  };
  const [label, title] = "keysOf" in from
    ? ["Export keys", "Saves the idempotency keys of all jobs that match, and of their steps"]
    : ["Export CSV", "Saves all rows that match, not only those shown"];
  return (
    <button type="button" class="small" title={title} onClick={() => (rows === undefined ? void save() : running.current?.abort())}>
      <Icon name="download" />{rows === undefined ? label : `Stop export (${number(rows)} rows)`}
    </button>
  );
}
