// Many calls may share one signal, and Node warns of a leak from its eleventh listener on. So each signal gets only one.
const listenersBySignal = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `listener` when a signal aborts later. It returns a function that removes the listener. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (!signal) return () => {};
  const listeners = listenersBySignal.get(signal) ?? listenTo(signal);
  listeners.add(listener);
  return () => listeners.delete(listener);
}

function listenTo(signal: AbortSignal): Set<() => void> {
  const listeners = new Set<() => void>();
  listenersBySignal.set(signal, listeners);
  signal.addEventListener("abort", () => listeners.forEach((listener) => listener()), { once: true });
  return listeners;
}

/** Waits for a promise. If the signal aborts first, it calls `giveUp` and throws the signal's reason. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined, giveUp?: () => void): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const abort = () => {
      giveUp?.();
      reject(signal.reason);
    };
    promise.then(resolve, reject).finally(onAbort(signal, abort));
    if (signal.aborted) abort();
  });
}
