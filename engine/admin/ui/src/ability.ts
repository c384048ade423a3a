// The one file that reads what the engines can do. The levels are those of internal/protocol/ability in Go.
import { call } from "./rpc.ts";

/** From this level on, engines delete all runs of a flow. */
export const WHOLE_FLOWS = 5;

/** From this level on, engines select the recommended repair, and omit jobs from a retry on request. */
export const ORDER = 12;

/** Whether all engines have a level. One that has not introduced itself yet does not count. */
export async function allHaveLevel(level: number): Promise<boolean> {
  const { members = [] } = await call("ClusterService/Status", { here: true });
  return members.every((member) => !member.version || Number(member.features?.abilities) >= level);
}
