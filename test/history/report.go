package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// verdict is the result of one run.
type verdict struct {
	*history
	violations []violation
	// err says why the run was not checked to its end.
	err error
}

// summarize counts the runs, their moves, and the runs that violate each guarantee.
func summarize(verdicts []verdict) string {
	var moves, violating, incomplete int
	seeds := map[guarantee][]uint64{}
	for _, v := range verdicts {
		moves += len(v.steps)
		violating += min(len(v.violations), 1)
		if v.err != nil {
			incomplete++
		}
		for _, found := range v.violations {
			seeds[found.guarantee] = slices.Compact(append(seeds[found.guarantee], v.seed))
		}
	}
	text := fmt.Sprintf("%d runs with %d moves: %d violate a guarantee, %d are incomplete", len(verdicts), moves, violating, incomplete)
	text += "\n" + summarizeRepairs(verdicts) + "\n" + summarizeForms(verdicts)
	for _, g := range slices.Sorted(maps.Keys(seeds)) {
		text += fmt.Sprintf("\nguarantee %v: %d runs, such as the seeds %v", g, len(seeds[g]), seeds[g][:min(len(seeds[g]), 8)])
	}
	return text
}

// summarizeRepairs counts the retries and dismissals by their result. A repair and its repetitions with Despite count once.
func summarizeRepairs(verdicts []verdict) string {
	var plain, despite, impossible int
	refused := map[conflict]int{}
	for _, v := range verdicts {
		for _, played := range v.steps {
			for _, s := range append([]step{played}, played.commands...) {
				switch {
				case !s.action.repairsFailures() || s.isRepeated:
				case s.conflict != "":
					refused[s.conflict]++
				case s.refusal != nil:
					impossible++
				case len(s.despite) > 0:
					despite++
				default:
					plain++
				}
			}
		}
	}
	total := plain + despite
	for _, count := range refused {
		total += count
	}
	share := func(count int) string {
		return fmt.Sprintf("%d (%.1f%%)", count, 100*float64(count)/float64(max(total, 1)))
	}
	text := fmt.Sprintf("%d retries and dismissals, and %d more with nothing to repair", total, impossible)
	text += fmt.Sprintf("\n  %s proceeded plainly\n  %s proceeded with Despite", share(plain), share(despite))
	for _, known := range conflicts {
		text += fmt.Sprintf("\n  %s were refused because %s", share(refused[known.conflict]), known.conflict)
	}
	return text
}

// summarizeForms counts the accepted skips, reruns and moves by their form.
func summarizeForms(verdicts []verdict) string {
	counts := map[string]int{}
	for _, v := range verdicts {
		for i, played := range v.steps {
			for _, s := range append([]step{played}, played.commands...) {
				reruns := s.action == actRerun
				takesBack := func(n listedNode) bool { return reruns && !s.only && isReady(n) && !s.after[n.number].isActive() }
				for form, matches := range map[string]bool{
					"skips of a job":        s.skips && !s.isSearch() && !played.after[s.target].spec.isBatch(),
					"skips of a batch":      s.skips && played.after[s.target].spec.isBatch(),
					"skips by filter":       s.skips && s.isSearch(),
					"reruns":                reruns,
					"reruns with Only":      s.only,
					"reruns by filter":      reruns && s.isSearch(),
					"reruns with Unstarted": s.unstarted,
					"reruns that take back": s.after != nil && i > 0 && len(v.steps[i-1].after.filter(takesBack)) > 0,
					"moves of jobs":         s.action == actMove,
				} {
					if matches && s.refusal == nil {
						counts[form]++
					}
				}
			}
		}
	}
	text := "accepted, among others:"
	for _, form := range slices.Sorted(maps.Keys(counts)) {
		text += fmt.Sprintf("\n  %d %s", counts[form], form)
	}
	return text
}

// describeViolations returns the shortest violating histories, at most perGuarantee for each guarantee.
func describeViolations(verdicts []verdict, perGuarantee int) (texts []string) {
	verdicts = slices.DeleteFunc(slices.Clone(verdicts), func(v verdict) bool { return len(v.violations) == 0 })
	length := func(v verdict) int { return len(v.byName) + v.violations[0].step }
	slices.SortStableFunc(verdicts, func(a, b verdict) int { return cmp.Compare(length(a), length(b)) })
	shown := map[guarantee]int{}
	for _, v := range verdicts {
		first := v.violations[0]
		shown[first.guarantee]++
		if shown[first.guarantee] > perGuarantee {
			continue
		}
		var out strings.Builder
		for _, found := range v.violations {
			fmt.Fprintf(&out, "seed %d violates guarantee %v: %s\n", v.seed, found.guarantee, found.text)
		}
		texts = append(texts, out.String()+v.describe(first.step))
	}
	return texts
}
