// Talks to the Go test in lines of JSON. It blocks while it waits, so that a seed always plays in the same way.
import { readSync, writeFileSync } from "node:fs";

const buffer = Buffer.alloc(1 << 16);
let unsent = "";

/** Sends a message that needs no answer, together with the next one that does. */
export function tell(message: object): void {
  unsent += `${JSON.stringify(message)}\n`;
}

/** Sends a message, and returns its answer. */
export function ask(message: object): string {
  tell({ ...message, NeedsAnswer: true });
  return receive<string | null>() ?? "";
}

/** Waits for the next line. It ends the process if there is none. */
export function receive<T>(): T {
  writeFileSync(1, unsent);
  unsent = "";
  let line = "";
  while (!line.endsWith("\n")) {
    const length = readSync(0, buffer);
    if (length === 0) process.exit();
    line += buffer.toString("ascii", 0, length);
  }
  return JSON.parse(line) as T;
}
