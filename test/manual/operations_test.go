package manual

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Released programs cite sections of OPERATIONS.md in their messages, and people link to them. Each section that moved
// therefore keeps a table row with its name, its anchor and a link. TestLinksLeadSomewhere checks the link's target.
func TestOperationsKeepsCitedSections(t *testing.T) {
	found := sections(read(t, "../OPERATIONS.md"))
	for _, anchor := range []string{"running-heddle", "the-shortest-way-to-production", "sizing"} {
		if strings.TrimSpace(found[anchor]) == "" {
			t.Errorf("OPERATIONS.md has no text at #%s", anchor)
		}
	}
	for anchor, target := range map[string]string{
		"a-copy-for-staging":           "docs/operations/backups.md#a-copy-for-staging",
		"access":                       "docs/operations/access.md",
		"amazon-aurora":                "docs/operations/postgres.md#amazon-aurora",
		"backups":                      "docs/operations/backups.md",
		"being-told":                   "docs/operations/monitoring.md#notifications",
		"certificates":                 "docs/operations/access.md#certificates",
		"configured-clusters":          "docs/operations/engines.md#raft-clusters",
		"connections":                  "docs/operations/postgres.md#connections",
		"databases-that-sleep":         "docs/operations/postgres.md#serverless-postgres",
		"engines-that-find-each-other": "docs/operations/engines.md#discovery-mode",
		"going-back":                   "docs/operations/upgrades.md#going-back",
		"health-and-metrics":           "docs/operations/monitoring.md",
		"logical-replication":          "docs/operations/postgres.md#logical-replication",
		"on-kubernetes":                "docs/operations/engines.md#on-kubernetes",
		"passwords-that-change":        "docs/operations/postgres.md#password-rotation",
		"poolers-and-proxies":          "docs/operations/postgres.md#poolers-and-proxies",
		"postgres":                     "docs/operations/postgres.md",
		"proxies":                      "docs/operations/access.md#proxies",
		"replication-of-postgres":      "docs/operations/postgres.md#replication",
		"restrictions":                 "docs/operations/access.md#restrictions",
		"roles":                        "docs/operations/postgres.md#roles",
		"roles-1":                      "docs/operations/access.md#roles",
		"running-an-engine":            "docs/operations/engines.md",
		"stopping-workers":             "docs/operations/engines.md#stopping-workers",
		"symptoms-causes-and-cures":    "docs/operations/troubleshooting.md",
		"tokens":                       "docs/operations/access.md#tokens",
		"upgrades":                     "docs/operations/upgrades.md",
		"what-may-have-happened-twice": "docs/operations/backups.md#what-may-have-happened-twice",
	} {
		if !strings.Contains(found[anchor], "]("+target+")") {
			t.Errorf("OPERATIONS.md#%s does not lead to %s", anchor, target)
		}
		name, _, _ := strings.Cut(found[anchor], " |")
		if anchorOf(name) != strings.TrimSuffix(anchor, "-1") { // two sections are named "Roles"
			t.Errorf("OPERATIONS.md#%s is named %q; keep the name that messages cite", anchor, name)
		}
	}
}

// sections returns the text below each heading of a page, by its anchor. Like GitHub, it numbers repeated anchors.
// For an HTML anchor, the text is the rest of its line.
func sections(page string) map[string]string {
	prose := anyBlock.ReplaceAllString(page, "")
	texts := heading.Split(prose, -1)[1:]
	found, seen := map[string]string{}, map[string]int{}
	for i, h := range heading.FindAllStringSubmatch(prose, -1) {
		name := anchorOf(h[1])
		anchor := name
		if seen[name] > 0 {
			anchor = fmt.Sprint(name, "-", seen[name])
		}
		seen[name]++
		found[anchor] = texts[i]
	}
	for _, at := range htmlAnchor.FindAllStringSubmatchIndex(prose, -1) {
		line, _, _ := strings.Cut(prose[at[1]:], "\n")
		found[prose[at[2]:at[3]]] = line
	}
	return found
}

func TestMetricsPageListsTheMetricsOfTheEngine(t *testing.T) {
	names := func(pattern, text string) (found []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			found = append(found, m[1])
		}
		return found
	}
	files, err := filepath.Glob("../engine/*.go")
	if err != nil {
		t.Fatal(err)
	}
	var served []string
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") {
			served = append(served, names(`(?:NewDesc\(|Opts\{\s*Name: +)"(heddle_\w+)"`, read(t, file))...)
		}
	}
	listed := names("`(heddle_\\w*[a-z])`", read(t, "metrics.md"))
	for _, name := range served {
		if !slices.Contains(listed, name) {
			t.Errorf("metrics.md lacks %s", name)
		}
	}
	for _, name := range slices.Concat(listed, names("`(heddle_\\w+)`", read(t, "operations/monitoring.md"))) {
		if !slices.Contains(served, name) {
			t.Errorf("the manual names %s, but the engine has no such metric", name)
		}
	}
}
