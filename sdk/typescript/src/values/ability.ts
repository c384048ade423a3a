// Engines announce what they can do in two flags and in the revision of their protocol. This file translates those into one level,
// and all other code compares that level with one of the constants here. The numbers are those of internal/protocol/ability in Go.

/** The levels that this package tells apart. Each includes those below it. */
export const Level = {
  /** The oldest engines that this package works with. */
  oldest: 3,
  /** They store the undo functions that a flow owes, and the notes of its calls. */
  flowNotes: 4,
  /** They store the codes of errors, and read the calls of several flows in one request. */
  together: 8,
  /** They keep the rules that programs in other languages rely on, such as a wait for very many calls. */
  languages: 9,
  /** They know producers, fail-fast batches, concurrency, jobs that skip themselves, and additions in parts. */
  batches: 11,
  /** They keep jobs in order after a repair, and know the recommended repair. */
  order: 12,
} as const;

/** The fields by which the state of a flow announces a level. */
interface Flags {
  keepsNotes: boolean;
  together: boolean;
}

/** Returns the highest level that the state of a flow, or the answer to a poll, vouches for. */
export function levelOf({ keepsNotes, together, revision = 0 }: Flags & { revision?: number }): number {
  if (revision >= 2) return Level.batches;
  if (revision >= 1) return Level.languages;
  if (together) return Level.together;
  return keepsNotes ? Level.flowNotes : Level.oldest;
}

/** Reports whether a member of the cluster is known to be below a level. One that has not introduced itself yet is not. */
export function isBelow({ version, features }: { version: string; features: Record<string, bigint> }, level: number): boolean {
  const isIntroduced = version !== "" || Object.keys(features).length > 0;
  return isIntroduced && (features.abilities ?? 0) < level;
}

/** Returns the text of the error for a feature that needs a higher level. */
export function needsUpgrade(feature: string): string {
  return `the engines do not support ${feature} yet; upgrade all engines in the cluster`;
}

/** Returns the fields that announce a level in the state of a flow. */
export function flagsOf(level: number): Flags {
  return { keepsNotes: level >= Level.flowNotes, together: level >= Level.together };
}
