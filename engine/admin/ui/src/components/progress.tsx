import type { JSX } from "preact";

/** A length beside others. */
export function Share({ of }: { of: number }): JSX.Element {
  return <div class="bar" aria-hidden="true"><span class="share" style={{ flexGrow: String(of), flexBasis: "0" }} /><i style={{ flexGrow: String(1 - of) }} /></div>;
}
