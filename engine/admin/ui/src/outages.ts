// A provider that is down makes jobs fail with several errors, some of which do not name it.
import type { FailureGroup, JobFilter, Problem } from "./gen/api.ts";

/** Groups of failures that have a resource in common. */
export interface Outage {
  uses: string;
  jobs: number;
  causes: number;
  /** Selects what has failed with the resource between the first and the last of them. */
  filter: JobFilter;
}

/** How many jobs of a group have failed for good. */
export function failedOf(g: FailureGroup): number {
  return Number(g.jobs?.n ?? 0) - Number(g.retrying ?? 0);
}

/** Whether the engine has counted all jobs of a group as tolerated. */
export function isTolerated(g: FailureGroup | undefined): boolean {
  return Boolean(g?.tolerated) && g?.tolerated === g?.jobs?.n;
}

/** The three resources with the most failed jobs, of those that several groups have in common. */
export function outages(problems: Problem[]): Outage[] {
  const byResource = new Map<string, FailureGroup[]>();
  for (const { failures: g } of problems) {
    if (g && failedOf(g) > 0) for (const name of g.uses ?? []) byResource.set(name, [...(byResource.get(name) ?? []), g]);
  }
  return [...byResource].filter(([, groups]) => groups.length > 1).map(([uses, groups]): Outage => {
    const first = Math.min(...groups.map((g) => Date.parse(g.first ?? "")));
    const end = Math.max(...groups.map((g) => Date.parse(g.last ?? ""))) + 1;
    const cut = groups.some((g) => g.jobs?.more); // then it began before the first that was read
    return {
      uses, jobs: groups.reduce((n, g) => n + failedOf(g), 0), causes: groups.length,
      filter: { uses, states: ["STATE_FAILED"], resolved: false, endedTo: new Date(end).toISOString(), ...(cut ? {} : { endedFrom: new Date(first).toISOString() }) },
    };
  }).sort((a, b) => b.jobs - a.jobs).slice(0, 3);
}
