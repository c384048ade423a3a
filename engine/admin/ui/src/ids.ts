import type { Workflow } from "./gen/api.ts";
import { call } from "./rpc.ts";

/** The IDs of runs and jobs that begin or end with a text, such as the short ID that lists show. A node may follow, after a slash. */
export async function findIds(text: string, signal: AbortSignal): Promise<string[]> {
  if (!/^[0-9a-f][0-9a-f-]{5,35}(\/.+)?$/i.test(text)) return [];
  return (await call("WorkflowService/FindIds", { prefix: text, limit: 10 }, signal)).ids ?? [];
}

/** Reads a run for a row of a list. Only lists count jobs without the internal ones, and they find a run by the time in its ID. */
export async function listedRun(workflowId: string, signal: AbortSignal): Promise<Workflow> {
  const created = parseInt(workflowId.replace("-", "").slice(0, 12), 16);
  const { workflows } = await call("WorkflowService/List", { from: new Date(created).toISOString(), to: new Date(created + 1).toISOString(), pageSize: 500, withCauses: true }, signal);
  return workflows?.find((w) => w.id === workflowId && !w.flow) ?? (await call("WorkflowService/Get", { workflowId }, signal)).workflow ?? {};
}
