import type { JSX } from "preact";
import { failuresOfTrial } from "../errtext.ts";
import { number } from "../format.ts";
import type { Operation } from "../gen/api.ts";
import { jobsLeftBy } from "../operations.ts";

/** How far an operation is: changed, passed over, failed, still to come. */
export function OperationBar({ of }: { of: Operation }): JSX.Element {
  const failedAgain = failuresOfTrial(of.error);
  const [changed, passed, failed] = [Number(of.changed ?? 0) - failedAgain, Number(of.passedOver ?? 0), Number(of.failed ?? 0) + failedAgain];
  const left = jobsLeftBy(of);
  const sum = Math.max(1, changed + passed + failed + left);
  const part = (n: number, state: string): JSX.Element | null => (n > 0 ? <span data-state={state} style={{ flexGrow: String(n / sum), flexBasis: "0" }} /> : null);
  const text = `${number(changed)} changed, ${number(passed)} passed over, ${number(failed)} failed, ${number(left)} ${of.finishedAt ? "left alone" : "to come"}`;
  return (
    <div class="bar thick" role="img" aria-label={text} title={text}>
      {part(changed, "succeeded")}{part(passed, "skipped")}{part(failed, "failed")}
      {left > 0 ? <i style={{ flexGrow: String(left / sum) }} /> : null}
    </div>
  );
}
