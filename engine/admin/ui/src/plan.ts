// What a command would do, as the engine says. Buttons and questions ask it, so that they promise nothing else.
import type { Plan, PlannedCommand } from "./gen/api.ts";
import { call } from "./rpc.ts";

/** The plans of at most 10 commands, in their order. */
export async function plansOf(commands: PlannedCommand[], signal?: AbortSignal): Promise<Plan[]> {
  const answer = await call("OperationService/Plan", { commands }, signal);
  return answer.plans ?? [];
}

/** The plan of one command. */
export async function planOf(command: PlannedCommand, signal?: AbortSignal): Promise<Plan> {
  const [plan] = await plansOf([command], signal);
  return plan ?? {};
}
