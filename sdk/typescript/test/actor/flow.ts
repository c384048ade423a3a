import type { Handler, Worker } from "../../src/index.js";

/** The functions of the flows "script" and "strict". */
export const flowHandlers: Handler[] = [];

/** The features of flows that the package lacks. */
export const flowLacks = ["flows"];

/** Returns the types of the findings about a run. */
export async function preview(_worker: Worker, _runId: string): Promise<string[]> {
  throw new Error("this actor lacks flows");
}
