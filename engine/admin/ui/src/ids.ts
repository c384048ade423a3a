import { call } from "./rpc.ts";

/** The IDs of runs and jobs that begin or end with a text, such as the short ID that lists show. A node may follow, after a slash. */
export async function findIds(text: string, signal: AbortSignal): Promise<string[]> {
  if (!/^[0-9a-f][0-9a-f-]{5,35}(\/.+)?$/i.test(text)) return [];
  return (await call("WorkflowService/FindIds", { prefix: text, limit: 10 }, signal)).ids ?? [];
}
