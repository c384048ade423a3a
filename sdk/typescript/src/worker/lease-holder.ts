import type { HeldLease, Lease, PollResponse } from "../gen/heddle/v1/worker_pb.js";
import type { SharedRequests } from "./group-sender.js";
import type { WorkerServices } from "./services.js";

/** What the answer to a poll says about all its leases, and the `sharedNow` at which it arrived. */
export type Grant = Omit<PollResponse, "leases"> & { arrivedAt: number };

/** What the parts of an attempt need in order to work under its lease. Attempt describes the members. */
export interface LeaseHolder {
  readonly lease: Lease;
  readonly heldLease: HeldLease;
  readonly grant: Grant;
  readonly session: { readonly id: bigint; readonly shared: SharedRequests };
  readonly runtime: WorkerServices;
  readonly abortReason: Error | undefined;
  readonly hasEnded: boolean;
  onAbort(listener: (reason: Error) => void): () => void;
  checkRunning(): void;
  checkMayStore(firstTryAt?: number): void;
  loseLease(): Error;
  logProblem(level: "warn" | "error", message: string, error: string): void;
}
