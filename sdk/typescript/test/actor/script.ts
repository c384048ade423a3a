// The instructions that jobs and flows have in common. test/conformance/README.md describes them.
import { errorType, noRetry, OutcomeError, retryAfter, TimeoutError } from "../../src/index.js";

/** An instruction. Each place that runs some of them knows the types of their keys. */
export type Instruction = object;

/** Instructions that run in order. */
export type Script = Instruction[];

interface Common {
  value?: unknown;
  list?: Script;
  text?: number;
  odd?: "half" | "nan";
  bug?: string;
  try?: Script;
  release?: Script[];
}

interface Failure {
  fail?: string;
  reject?: string;
  code?: string;
  final?: boolean;
  after?: number;
  half?: boolean;
}

type RunOther = (instruction: Instruction) => Promise<unknown>;

const halfCharacter = "\udce9";

/** The command "deploy" changes this. */
export const deployed = { release: 0 };

/** Runs a script, and returns its value. `runOther` gets the instructions that differ between jobs and flows. */
export async function runScript(script: Script | null | undefined, runOther: RunOther): Promise<unknown> {
  return (await valuesOf(script ?? [], runOther)).at(-1) ?? null;
}

async function valuesOf(script: Script, runOther: RunOther): Promise<unknown[]> {
  const values = [];
  for (const instruction of script) values.push((await runInstruction(instruction, runOther)) ?? null);
  return values;
}

function runInstruction(i: Common, runOther: RunOther): unknown {
  if (i.value !== undefined) return i.value;
  if (i.list) return valuesOf(i.list, runOther);
  if (i.text !== undefined) return "x".repeat(i.text);
  if (i.odd) return i.odd === "nan" ? NaN : `caf${halfCharacter}`;
  if (i.bug !== undefined) throw new TypeError(i.bug);
  if (i.release) return runScript(i.release[deployed.release], runOther);
  if (!i.try) return runOther(i);
  return runScript(i.try, runOther).catch((error: unknown) => ({
    codes: knownCodes(error), mayHaveRun: error instanceof OutcomeError && error.mayHaveRun,
  }));
}

/** Returns the error of an instruction "fail" or "reject". */
export function errorOf(i: Failure): Error {
  const text = (i.fail ?? i.reject) + (i.half ? halfCharacter : "");
  const error = i.code ? new (errorType(i.code))(text) : new Error(text);
  if (i.final) return noRetry(error);
  return i.after === undefined ? error : retryAfter(error, i.after);
}

/** Returns which of the suite's codes an error has. */
export function knownCodes(error: unknown): string[] {
  return [...(errorType("declined").is(error) ? ["declined"] : []), ...(TimeoutError.is(error) ? ["heddle.timeout"] : [])];
}
