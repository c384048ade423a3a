// The entries of the menu, and the pages that share one entry.
import type { ComponentChildren, JSX } from "preact";
import type { IconName } from "./components/icon.tsx";
import { href, path } from "./router.ts";

export interface Section {
  name: string;
  icon: IconName;
  /** The menu leads to the first page. Typing "g" and a page's key opens that page. */
  pages: [path: string, key: string, label?: string][];
  /** The total that the menu shows, and what it counts. */
  count?: ["workflows" | "running" | "approvals", string];
}

export const sections: Section[] = [
  { name: "Overview", icon: "overview", pages: [["/", "o"]] },
  { name: "Runs", icon: "workflows", pages: [["/workflows", "w", "All runs"], ["/flows", "f", "Flows by kind"]], count: ["workflows", "running"] },
  { name: "Jobs", icon: "jobs", pages: [["/jobs", "j"]], count: ["running", "running"] },
  { name: "Schedules", icon: "recurring", pages: [["/recurring", "r"]] },
  { name: "Capacity", icon: "limits", pages: [["/queues", "q", "Queues"], ["/workers", "k", "Workers"], ["/limits", "l", "Limits"], ["/kinds", "i", "Kinds"]] },
  { name: "Cluster", icon: "cluster", pages: [["/cluster", "c"]] },
  { name: "Audit", icon: "operations", pages: [["/audit", "u", "Audit log"], ["/operations", "p", "Bulk actions"]] },
  // This entry comes last, so that no other entry moves when it appears.
  { name: "Approvals", icon: "check", pages: [["/approvals", "a"]], count: ["approvals", "questions"] },
];

export function currentSection(): Section | undefined {
  return sections.find((s) => s.pages.some(([to]) => path.value === to || path.value.startsWith(`${to}/`)));
}

/** The heading of a page that shares its menu entry, with links to the entry's other pages. */
export function SectionHeading({ children }: { children?: ComponentChildren }): JSX.Element {
  const section = currentSection();
  return (
    <div class="heading">
      <h1>{section?.name}</h1>
      <nav class="segments" aria-label={section?.name}>
        {section?.pages.map(([to, , label]) => <a key={to} href={href(to)} aria-current={path.value === to ? "page" : undefined}>{label}</a>)}
      </nav>
      {children}
    </div>
  );
}
