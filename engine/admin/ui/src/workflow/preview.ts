// The preview of a retry or rerun: while its question is open, the graph marks the cards that would run.
import { useEffect, useLayoutEffect } from "preact/hooks";
import { answerQuestion, graphRunId, isPreviewing } from "../components/dialog.tsx";
import type { Plan } from "../gen/api.ts";
import { param, path, setQuery } from "../router.ts";
import type { Level } from "./level.ts";

/** What a plan would do on one card or fold. */
export interface PlannedWork {
  jobs: number;
  /** How many of the jobs have succeeded before. */
  repeats: number;
  /** The jobs run only if upstream work fails. */
  isConditional: boolean;
  /** Failures that the command leaves may keep some of the jobs from running. */
  isUpperBound: boolean;
}

/** The planned work by the index of its card. */
export function plannedWorkOf(plan: Plan | undefined, level: Level): Map<number, PlannedWork> {
  const work = new Map<number, PlannedWork>();
  const isUpperBound = plan?.summary?.upTo ?? false;
  for (const { group = 0, jobs = 0, repeats = 0, onlyAfterFailure = false } of plan?.cards ?? []) {
    const card = level.groupsByCard.findIndex((groups) => groups.includes(group));
    const sum = work.get(card) ?? { jobs: 0, repeats: 0, isConditional: true };
    if (card >= 0) work.set(card, { jobs: sum.jobs + Number(jobs), repeats: sum.repeats + Number(repeats), isConditional: sum.isConditional && onlyAfterFailure, isUpperBound });
  }
  return work;
}

/** The parameters that could hide a part of the plan. */
const viewParams = ["view", "sel", "only", "in", "open", "path", "follow", "cam"];

/** Lets the page of a run preview its repairs, and returns whether it does so now. A preview shows the whole graph, and then restores the view. */
export function usePreview(runId: string): boolean {
  useLayoutEffect(() => {
    graphRunId.value = runId;
    return () => {
      if (isPreviewing.peek()) answerQuestion();
      graphRunId.value = "";
    };
  }, [runId]);
  const isOn = isPreviewing.value;
  useEffect(() => {
    if (!isOn) return undefined;
    const [page, saved] = [path.peek(), Object.fromEntries(viewParams.map((name) => [name, param(name)]))];
    setQuery(Object.fromEntries(viewParams.map((name) => [name, null])), { replace: true });
    const closeOnEscape = (e: KeyboardEvent): void => {
      if (e.key !== "Escape" || document.querySelector("dialog:modal")) return;
      e.preventDefault();
      answerQuestion();
    };
    addEventListener("keydown", closeOnEscape, true);
    return () => {
      removeEventListener("keydown", closeOnEscape, true);
      if (path.peek() === page) setQuery(saved, { replace: true });
    };
  }, [isOn]);
  return isOn;
}
