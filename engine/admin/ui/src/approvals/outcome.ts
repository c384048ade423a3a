import { capital } from "../format.ts";

/** What has become of the node. */
export function outcome(state: string | undefined, error = "", notTaken = false): string {
  switch (state) {
    case "STATE_SUCCEEDED": return notTaken ? "Already approved: the first answer counts" : "Approved";
    case "STATE_SKIPPED": return "The workflow no longer needs an answer";
    case "STATE_BLOCKED": return notTaken ? "Already answered: the first answer counts" : "Saved: the workflow will use your answer when it reaches this approval";
    case "STATE_CANCELLED": return `Not approved: ${error || "the request was cancelled"}`;
    default: return error ? `Not approved. ${capital(error)}` : "Not approved";
  }
}
