package drawn

import (
	"fmt"
	"maps"
	"slices"
)

// progress is the value of a flow's tag: its instance, and how many statements of the first release it has begun.
type progress struct {
	instance   string
	statements int
}

// tag sets the flow's tag before a statement of the first release. That makes a round write before each step,
// which hides what else would, so basic programs set none.
func (r *round) tag(s *statement) {
	if s.id > r.c.lastFirstID || r.c.author.isBasic {
		return
	}
	r.tagged++
	r.f.Tag("at", fmt.Sprint(r.instance, " ", r.tagged))
	if !r.dry {
		defer r.c.lock()()
		r.c.tagSet[pathOf(r.instance)] = progress{r.instance, r.tagged}
	}
}

// checkTags: a waiting flow shows the last value that its function has set. No release makes it show an older one.
func (c *Case) checkTags(flows map[string]Flow) {
	mayGoBack := c.repaired || c.edits[remove] || c.edits[move] || c.edits[changeTurns]
	mayGoBack = mayGoBack || c.edits[addWait] && len(c.releases) > 2 // the manual says so of further waits above a flow's place
	for _, path := range slices.Sorted(maps.Keys(flows)) {
		flow, before := flows[path], c.tagShown[path]
		var now progress
		if len(flow.Tags) > 0 {
			if _, err := fmt.Sscanf(flow.Tags[0], "at=%s %d", &now.instance, &now.statements); err != nil || len(flow.Tags) > 1 {
				c.fault("the flow %q has the tags %q", path, flow.Tags)
			}
		}
		isWaiting := flow.Outcome == 0 && flow.Stuck == "" && c.stage.Sequential()
		switch {
		case now.instance == before.instance && now.statements < before.statements && !mayGoBack:
			c.fault("the tag of the flow %q has gone back from %v to %v", path, before, now)
		case isWaiting && len(c.releases) == 1 && now != c.tagSet[path]:
			c.fault("the flow %q has set its tag to %v, but shows %v", path, c.tagSet[path], now)
		}
		c.tagShown[path] = now
	}
}
