// The clock and random numbers give each round of a flow another value. In a test, they tell the flow that its function has used them.
import crypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import { atLine, libraryOf, traceHere } from "../flow/lines.js";
import { runningFlow } from "../scope.js";

const clockAdvice = "use f.now(), or read the time in a step";
const chanceAdvice = "generate the value in a step";

let watchesCrypto = false;

/** Libraries such as loggers read the clock for themselves, whereas an id that a library makes is meant for its caller. */
function noteUse(what: string, advice: string, countsInLibrary = false): void {
  const driver = runningFlow.getStore();
  if (!driver?.isUsersCodeRunning) return;
  const trace = traceHere();
  if (libraryOf(trace) && !countsInLibrary) return;
  driver.noteMistake(`the flow function calls ${what}${atLine(trace)}, which returns a different value on each replay; ${advice}`);
}

/** Replaces a property, and returns a function that puts it back, unless the test has replaced it meanwhile. */
function replace<T extends object>(owner: object, name: string, traps: ProxyHandler<T>): () => void {
  const original: T = Reflect.get(owner, name);
  const watched = new Proxy(original, traps);
  Reflect.set(owner, name, watched);
  return () => void (Reflect.get(owner, name) === watched && Reflect.set(owner, name, original));
}

function watchCalls(owner: object, name: string, note: () => void): () => void {
  return replace<Function>(owner, name, {
    apply(original, self, args) {
      note();
      return Reflect.apply(original, self, args);
    },
  });
}

/** These stay replaced, because it is slow to update the modules that have imported them by name. */
function watchCrypto(): void {
  if (watchesCrypto) return;
  watchesCrypto = true;
  const watch = (owner: object, name: string) => watchCalls(owner, name, () => noteUse(`${name}()`, chanceAdvice, true));
  for (const name of ["randomUUID", "randomInt", "randomBytes"]) watch(crypto, name);
  for (const name of ["randomUUID", "getRandomValues"]) watch(crypto.webcrypto, name);
  syncBuiltinESMExports();
}

/** Watches the clock and random numbers while a function runs, since fake timers may replace them at any other time. */
export function watchChance(): () => void {
  watchCrypto();
  const restorers = [
    watchCalls(Math, "random", () => noteUse("Math.random()", chanceAdvice)),
    watchCalls(Date, "now", () => noteUse("Date.now()", clockAdvice)),
    replace<DateConstructor>(globalThis, "Date", {
      construct(original, args, target) {
        if (args.length === 0) noteUse("new Date()", clockAdvice);
        return Reflect.construct(original, args, target);
      },
    }),
  ];
  return () => restorers.forEach((restore) => restore());
}
