// `await Kind.job(args)` runs nothing. But an async function that rightly returns a job looks the same to that job: both read its `then`.
// So a job whose `then` was read is only reported once it is certain that nothing has used it: when it is collected, or the process ends.
import { describeCaller, warnOnce } from "../values/warnings.js";

/** A job that was awaited, and has not been used since. */
export interface AwaitedJob {
  readonly kind: string;
  readonly caller: { stack?: string };
}

const unused = new Set<AwaitedJob>();
const collected = new FinalizationRegistry<AwaitedJob>(report);
let watchesExit = false;

/** Warns of a job later, unless `noteUse` is called before. */
export function watchForUse(job: object, awaited: AwaitedJob): void {
  if (!watchesExit) process.once("exit", () => unused.forEach(report));
  watchesExit = true;
  void awaited.caller.stack; // Until a stack is read, it keeps the receivers of its calls alive, and one of them is the job.
  unused.add(awaited);
  collected.register(job, awaited);
}

/** Notes that the job was submitted, scheduled or put into a graph. */
export function noteUse(awaited: AwaitedJob): void {
  unused.delete(awaited);
}

function report(awaited: AwaitedJob): void {
  if (!unused.delete(awaited)) return;
  const cure = "use client.submit(job) or Kind.call(client, args), or Kind.run(f, args) in a flow";
  warnOnce(`a job of kind "${awaited.kind}" was awaited ${describeCaller(awaited.caller)}, which does not run it; ${cure}`);
}
