// The TypeScript half of the application that application_linux_test.go describes.
import { appendFileSync, existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const [sdk, dir] = process.argv.slice(2);
const { createClient, createWorker, job } = await import(sdk);
const record = (line) => appendFileSync(`${dir}/typescript.ledger`, `${line}\n`);
const isStopped = () => existsSync(`${dir}/stop`);

const Kind = job("typescript", { queue: "typescript" });
const handler = Kind.handle(async (n, context) => {
  record(`effect ${n} attempt ${context.job.attempt}`);
  if (n === 0) while (!isStopped()) await sleep(1000);
});
const client = createClient({ retryFor: "5m" });
const working = createWorker(client, { handlers: [handler], queues: ["typescript"] }).run();
for (let n = 0; !isStopped(); n++) {
  record(`submit ${n}`);
  Kind.call(client, n).then(() => record(`result ${n}`), (error) => console.error("job", n, error));
  await sleep(1000);
}
await working;
