// The one file that reads what the engines can do. The levels are those of internal/protocol/ability in Go.

/** From this level on, engines delete all runs of a flow. */
export const WHOLE_FLOWS = 5;

interface Member {
  version?: string;
  features?: Record<string, string>;
}

/** Whether all engines have a level. One that has not introduced itself yet does not count. */
export function allHaveLevel(members: readonly Member[], level: number): boolean {
  return members.every((member) => !member.version || Number(member.features?.abilities) >= level);
}
