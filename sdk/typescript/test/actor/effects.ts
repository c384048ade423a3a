import { CancelledError, LeaseLostError, ShutdownError, TimeoutError } from "../../src/index.js";
import { unlessAborted } from "../../src/rpc/abort.js";
import { stringify } from "../../src/values/json.js";
import type { Script } from "./script.js";

const reasons = { cancelled: CancelledError, timeout: TimeoutError, lost: LeaseLostError, shutdown: ShutdownError };
const waiting = new Map<number, (script: Script) => void>();
let lastId = 0;

/** Writes a line to the suite. */
export function print(line: object): void {
  process.stdout.write(`${stringify(line)}\n`);
}

/** Tells the suite of an effect, and returns the script that it answers with. */
export function awaitEffect(effect: { effect: string; attempt: number; key: string }, signal?: AbortSignal): Promise<Script> {
  const id = ++lastId;
  print({ ...effect, id });
  return unlessAborted(new Promise((resolve) => waiting.set(id, resolve)), signal, () => {
    print({ interrupted: Object.entries(reasons).find(([, type]) => signal?.reason instanceof type)?.[0], id });
  });
}

/** Ends the wait of an effect. */
export function resume(id: number, script: Script): void {
  waiting.get(id)?.(script);
  waiting.delete(id);
}
