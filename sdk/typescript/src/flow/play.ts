import { RefusedError } from "../errors.js";
import type { FlowHandler } from "../kinds/handler.js";
import type { FlowHost, RoundResult } from "../worker/flow-host.js";

/** Plays one round of a flow. */
export async function playRound(handler: FlowHandler, _host: FlowHost): Promise<RoundResult> {
  return { error: new RefusedError(`flow "${handler.kind.name}": this worker runs only jobs`) };
}
