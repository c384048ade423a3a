import dns from "node:dns";
import type { LookupFunction } from "node:net";
import { clearTimeout, setTimeout } from "../values/timers.js";

// How long a lookup may take before the previous result is used instead. It is well below the time limit of a heartbeat.
const slowLookupMs = 200;

type Result = Parameters<Parameters<LookupFunction>[2]>;

/**
 * Returns the lookup function for the connections to one host. If the first name server is down, each lookup takes five seconds,
 * which is longer than a heartbeat may take. So while the name servers are slow or fail, it returns the addresses that they gave last.
 * It runs one lookup at a time, because each occupies a thread of Node's small pool. internal/network/dialer does the same in Go.
 */
export function createLookup(): LookupFunction {
  let previous: Result | undefined;
  let running: Promise<Result> | undefined;
  const remember = (result: Result): Result => {
    const [error] = result;
    running = undefined;
    if (!error) previous = result;
    else if (error.code === "ENOTFOUND") previous = undefined;
    return previous ?? result;
  };
  return (host, options, callback) => {
    const fresh = (running ??= new Promise<Result>((resolve) => dns.lookup(host, options, (...result) => resolve(result))).then(remember));
    let timer: NodeJS.Timeout;
    const stale = new Promise<Result>((resolve) => (timer = setTimeout(() => resolve(previous ?? fresh), slowLookupMs)));
    void Promise.race([fresh, stale]).then((result) => {
      clearTimeout(timer);
      callback(...result);
    });
  };
}
