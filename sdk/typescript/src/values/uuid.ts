import { randomUUID } from "node:crypto";
import { asBuffer } from "./bytes.js";
import { sharedState } from "./copies.js";

// The last id's time in milliseconds, and how many ids had that time before it.
const last = sharedState("lastId", () => ({ millis: 0, sequence: 0 }));

/** Returns a new version 7 UUID. IDs from one process are increasing, unless its clock is set back. */
export function uuidV7(): string {
  const now = Date.now();
  last.sequence = now === last.millis ? Math.min(last.sequence + 1, 0xfff) : 0;
  last.millis = now;
  const time = now.toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-${(0x7000 + last.sequence).toString(16)}${randomUUID().slice(18)}`;
}

/** Returns the text of a UUID's 16 bytes. */
export function uuidText(bytes: Uint8Array): string {
  const hex = asBuffer(bytes).toString("hex");
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20, 32)}`;
}

/** Returns the 16 bytes of a UUID's text. */
export function uuidBytes(text: string): Uint8Array {
  return Buffer.from(text.replaceAll("-", ""), "hex");
}
