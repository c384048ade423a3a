import { messageOf } from "../errors.js";
import { maxErrorBytes } from "./bounds.js";

/** Puts a name in quotes, for the text of an error. */
export function quote(name: string): string {
  return JSON.stringify(name);
}

/** Returns the whole characters that fit into so many bytes of UTF-8. */
export function cutText(text: string, maxBytes: number): string {
  if (Buffer.byteLength(text) <= maxBytes) return text;
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(maxBytes)).read);
}

/** Returns the text of an error in a form that can be stored, or the fallback if that would be empty. */
export function errorText(error: unknown, fallback: string): string {
  return cutText(messageOf(error).toWellFormed().replaceAll("\0", "\ufffd"), maxErrorBytes) || fallback;
}

/** Writes a number with its noun, as in "1,204 open flows". */
export function counted(count: number, noun: string): string {
  return `${count.toLocaleString("en-US")} ${noun}${count === 1 ? "" : "s"}`;
}
