import { DBOS } from "@dbos-inc/dbos-sdk";
import type { Call, Work } from "./short-flows.ts";

/** Opens DBOS in its fastest way: workflows start at once in this process, without a queue. */
export async function openCaller(postgres: string): Promise<Call> {
  const one = DBOS.registerWorkflow(async () => 1, { name: "one" });
  const sum = DBOS.registerWorkflow(
    async ({ n, steps, children }: Work) => {
      for (let i = 0; i < steps; i++) n = await DBOS.runStep(async () => n + 1, { name: "add" });
      const handles = [];
      for (let i = 0; i < children; i++) handles.push(await DBOS.startWorkflow(one)());
      for (const handle of handles) n += await handle.getResult();
      return n;
    },
    { name: "sum" },
  );
  DBOS.setConfig({ name: "bench", systemDatabaseUrl: postgres, systemDatabasePoolSize: 20, logLevel: "error", runAdminServer: false });
  await DBOS.launch();
  return sum;
}
