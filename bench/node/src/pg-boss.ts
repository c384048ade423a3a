import { PgBoss } from "pg-boss";
import type { Queue } from "./backlog.ts";

/** Opens pg-boss in its burst mode, in which it fetches one batch after the other without a pause. */
export async function openQueue(connectionString: string): Promise<Queue> {
  const boss = new PgBoss({ connectionString });
  boss.on("error", console.error);
  await boss.start();
  await boss.createQueue("noop");
  const options = { batchSize: 1000, localConcurrency: 4, burstWhenBatchFull: true, pollingIntervalSeconds: 0.5 };
  return {
    submit: (jobs) => boss.insert("noop", jobs.map((data) => ({ data }))),
    work: (handle) => boss.work<{ id: number }>("noop", options, async (jobs) => jobs.forEach((job) => handle(job.data.id))),
    unfinishedSql: "SELECT FROM pgboss.job WHERE name = 'noop' AND state < 'completed'",
  };
}
