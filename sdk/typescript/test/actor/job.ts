// The instructions of jobs and steps.
import { existsSync } from "node:fs";
import { type JobContext, snooze } from "../../src/index.js";
import { awaitEffect } from "./effects.js";
import { errorOf, runScript, type Script } from "./script.js";
import { addNodes, type Node, ScriptJob } from "./work.js";

interface JobInstruction {
  fail?: string;
  effect?: string;
  deaf?: boolean;
  block?: string;
  snooze?: number;
  log?: string;
  progress?: [number, number];
  step?: string;
  body?: Script;
  resultOf?: string;
  then?: Node[];
}

type Scope = Pick<JobContext, "key" | "signal" | "log" | "progress">;

/** The handler of the job "script". */
export const jobHandler = ScriptJob.handle((script, context) => runInStep(script, context, context.job.attempt, context));

/** Runs a script in a step or a job. The step of a flow has no context. */
export function runInStep(script: Script, scope: Scope, attempt: number, context?: JobContext): Promise<unknown> {
  return runScript(script, async (i: JobInstruction) => {
    if (i.fail !== undefined) throw errorOf(i);
    if (i.snooze !== undefined) throw snooze(i.snooze);
    if (i.block) return blockUntilExists(i.block);
    if (i.log !== undefined) return scope.log.info(i.log);
    if (i.progress) return scope.progress(...i.progress);
    if (i.effect === undefined) return runWithContext(i, context);
    const answer = await awaitEffect({ effect: i.effect, attempt, key: scope.key }, i.deaf ? undefined : scope.signal);
    return runInStep(answer, scope, attempt, context);
  });
}

function runWithContext(i: JobInstruction, context: JobContext | undefined): unknown {
  if (context && i.resultOf !== undefined) return ScriptJob.result(context, i.resultOf);
  if (context && i.then) return context.continueWith((group) => addNodes(group, i.then!));
  if (!context || i.step === undefined) throw new TypeError(`the instruction ${Object.keys(i).join(", ")} is unknown here`);
  const { log, progress, job } = context;
  return context.step(i.step, (step) => runInStep(i.body ?? [{ effect: i.step }], { ...step, log, progress }, job.attempt, context));
}

function blockUntilExists(file: string): void {
  const never = new Int32Array(new SharedArrayBuffer(4));
  while (!existsSync(file)) Atomics.wait(never, 0, 0, 10);
}
