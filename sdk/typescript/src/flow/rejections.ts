// In `const p = branch(); await other; await p`, p may be rejected before it has a handler. Node would end the process
// for that, and so would every worker that got the flow next. So the process does not hear of such promises of flows.
import { AsyncLocalStorage } from "node:async_hooks";
import type { EventEmitter } from "node:events";
import { messageOf } from "../errors.js";
import { endsFlow } from "./exit.js";
import type { Round } from "./round.js";

const currentRound = new AsyncLocalStorage<Round>();
const hiddenPromises = new WeakSet<object>();
let isFiltering = false;

/** Calls a function of a flow, so that the promises which it makes are known to be the flow's. Steps run outside it. */
export function runInFlow<T>(round: Round, fn: () => T): T {
  if (!isFiltering) filterEvents(process);
  isFiltering = true;
  return currentRound.run(round, fn);
}

// A listener would not do. The application's own listeners would still be called, and many of them exit.
function filterEvents(emitter: EventEmitter): void {
  const emit = emitter.emit.bind(emitter);
  emitter.emit = (event: string | symbol, ...args: unknown[]) => {
    if (event === "unhandledRejection" && hideRejection(args[0], args[1] as object)) return true;
    if (event === "rejectionHandled" && hiddenPromises.has(args[0] as object)) return true;
    return emit(event, ...args);
  };
}

function hideRejection(reason: unknown, promise: object): boolean {
  const round = currentRound.getStore();
  if (!round) return false;
  hiddenPromises.add(promise);
  if (!endsFlow(reason)) {
    round.host.context.log.warn("a branch of the flow has thrown, and nothing awaits it yet", { error: messageOf(reason) });
  }
  return true;
}
