import { Logger, makeWorkerUtils, run } from "graphile-worker";
import type { Queue } from "./backlog.ts";

const logger = new Logger(() => (level, message) => {
  if (level === "error") console.error(message);
});

/** Opens Graphile Worker with the settings of https://worker.graphile.org/docs/performance. */
export async function openQueue(connectionString: string): Promise<Queue> {
  const utils = await makeWorkerUtils({ connectionString, logger });
  await utils.migrate();
  const batching = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 };
  const preset = { worker: { connectionString, logger, concurrentJobs: 24, maxPoolSize: 25, ...batching } };
  return {
    submit: (jobs) => utils.addJobs(jobs.map((payload) => ({ identifier: "noop", payload }))),
    work: (handle) => run({ preset, crontab: "", taskList: { noop: async (payload) => handle((payload as { id: number }).id) } }),
    unfinishedSql: "SELECT FROM graphile_worker._private_jobs",
  };
}
