// What the main thread and the session's thread tell each other.
import type { Code } from "@connectrpc/connect";
import type { ConnectionSettings } from "../rpc/settings.js";

/** How often the main thread shows that it is not blocked. */
export const pulseMs = 250;

/** Why either thread gives back a job that was waiting. */
export const notBegunText = "a handler blocked the worker's event loop before this job started";

/** What the session's thread starts with. */
export interface ThreadSettings {
  connection: ConnectionSettings;
  name: string;
  slots: number;
  /** In shared memory: how often the main thread has shown that it is not blocked. */
  pulse: Int32Array;
}

/** A session has begun. */
export interface Opened {
  type: "opened";
  session: bigint;
  epoch: bigint;
  engine: string;
  /** In shared memory: the `sharedNow` until which the session surely lasts. A message with that time could be read too late. */
  aliveUntil: BigInt64Array;
  /** The memory of its LeaseBoard. */
  board: SharedArrayBuffer;
}

/** A heartbeat was answered. Leases are named by their `leaseKey`. */
export interface Answered {
  type: "answered";
  epoch: bigint;
  engine: string;
  afterOutage: boolean;
  cancel: string[];
  lost: string[];
  drain: boolean;
}

/** What the session's thread sends. */
export type FromThread =
  | Opened
  | Answered
  | { type: "wantSnapshot" }
  | { type: "gone"; why?: string }
  | { type: "outage"; error: string }
  | { type: "refused"; operation: string; code: Code; error: string }
  | { type: "closed"; error?: string };

/** What the main thread sends. A snapshot is an encoded HeartbeatRequest with the closed polls and the leases of one instant. */
export type ToThread =
  | { type: "snapshot"; snapshot: Uint8Array; urgent: boolean }
  | { type: "close"; pollsClosed: bigint };
