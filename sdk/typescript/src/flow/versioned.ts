// The changes that a versioned flow may take. jobs/versioning.ts checks the fields of its values.
import { DeclinedError } from "../control.js";
import { isSince } from "./branches-taken.js";
import { stuck } from "./exit.js";
import type { Ledger } from "./ledger.js";
import { leaveRoomForNumber, withoutNumber } from "./names.js";
import { quote } from "./text.js";

/** This precedes the name of a change in the name of its marker. */
export const markerPrefix = "since ";

/** Declines a versioned flow that has taken a change which its kind does not list. */
export function checkStoredChanges({ versioning, calls }: Ledger): void {
  const markers = versioning ? calls.filter(isSince) : [];
  if (!versioning || markers.length === 0) return;
  const known = new Set(Array.from(versioning.names, (change) => leaveRoomForNumber(markerPrefix + change)));
  // The name of a change may itself end in a number, as "ticket#12" does.
  const unknown = markers.filter(({ name }) => !known.has(name) && !known.has(withoutNumber(name)));
  const changes = [...new Set(unknown.map(({ name }) => withoutNumber(name).slice(markerPrefix.length)))];
  if (changes[0] !== undefined) throw new DeclinedError(`does not know the change ${quote(changes[0])}`, changes);
}

/** Makes a versioned flow stuck if its function asks for a change that its kind does not list. */
export function checkChangeIsListed({ versioning }: Ledger, change: string): void {
  if (!versioning || versioning.names.has(change)) return;
  throw stuck(`the flow calls f.since(${quote(change)}), but its kind does not list that change; add ${quote(change)} to the versioned option`);
}
