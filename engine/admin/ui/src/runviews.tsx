import type { JSX } from "preact";
import { href, path } from "./router.ts";

const views = [["/workflows", "All runs"], ["/flows", "Flows by kind"], ["/batches", "Batches"]] as const;

/** The heading of the runs, with the ways to look at them. */
export function RunsHeading(): JSX.Element {
  return (
    <div class="heading">
      <h1>Runs</h1>
      <nav class="segments" aria-label="Views of runs">
        {views.map(([to, label]) => <a key={to} href={href(to)} aria-current={path.value === to ? "page" : undefined}>{label}</a>)}
      </nav>
    </div>
  );
}
