import type { JobFilter } from "../gen/api.ts";
import type { ReadPage } from "../page.ts";

/** What is exported: the pages of a list, rows that are all there, the jobs of a filter, or their idempotency keys. */
export type Source = ReadPage<unknown> | readonly unknown[] | { jobs: JobFilter } | { keysOf: JobFilter };
