import type { Client } from "../client/client.js";

/** What the handler of a job gets beside its arguments. */
export interface JobContext {
  readonly client: Client;
  readonly runId: string;
  readonly node: number;
  readonly signal: AbortSignal;
}
