import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";

/** Queue is a peer that runs jobs. */
export interface Queue {
  submit(jobs: { id: number }[]): Promise<unknown>;
  /** Starts a worker, which passes the id of each job to the function. */
  work(handle: (id: number) => void): Promise<unknown>;
  /** A query for the jobs whose end is not stored yet. */
  unfinishedSql: string;
}

const jobsPerSubmit = 5000;

/** Fills a queue, and measures the time from the start of its worker until the ends of all jobs are stored. */
export async function measureBacklog(queue: Queue, postgres: string, jobs: number, onStart: () => void) {
  for (let first = 0; first < jobs; first += jobsPerSubmit) {
    await queue.submit(Array.from({ length: Math.min(jobsPerSubmit, jobs - first) }, (_, i) => ({ id: first + i })));
  }
  const database = new pg.Client(postgres);
  await database.connect();
  await database.query("ANALYZE"); // otherwise Postgres plans the queries for empty tables

  const starts = new Uint8Array(jobs);
  const allStarted = Promise.withResolvers<void>();
  let started = 0;
  onStart();
  const began = performance.now();
  await queue.work((id) => {
    starts[id]!++;
    started++;
    if (started === jobs) allStarted.resolve();
  });
  await allStarted.promise;
  while ((await database.query(`${queue.unfinishedSql} LIMIT 1`)).rowCount) await sleep(5);
  const seconds = (performance.now() - began) / 1000;

  const wrong = starts.findIndex((count) => count !== 1);
  if (wrong >= 0) throw new Error(`job ${wrong} has run ${starts[wrong]} times`);
  return { jobs, seconds };
}
