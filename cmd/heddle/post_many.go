package main

import (
	"context"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/cli/search"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// searchWordsIn returns the search words with which the arguments of a post begin. Only the names that a search knows
// count, since signals and unique keys may contain colons.
func searchWordsIn(args []string) []string {
	end := slices.IndexFunc(args, func(word string) bool {
		name, _, _ := strings.Cut(word, ":")
		return !search.IsNamed(word) || !slices.Contains(search.Names, strings.ToLower(name))
	})
	if end < 0 {
		return args
	}
	return args[:end]
}

// postToMany posts one message to each open flow that search words find. rest is the signal and the value.
func (c *change) postToMany(ctx context.Context, words, rest []string) (err error) {
	if len(rest) == 0 {
		return usageErrorf("heddle post needs a signal after the search terms, as in: heddle post kind:flow:sell at:packed packed")
	}
	c.valueJSON, err = signalValue(rest[1:])
	if err != nil {
		return err
	}
	c.e, err = c.p.openEngine()
	if err != nil {
		return err
	}
	c.action = heddlev1.Action_ACTION_POST
	c.allowedStates = openStates
	c.signal = rest[0]
	c.words = words
	c.name = "post"
	c.verb = "post " + c.signal + " to"
	c.pastTense = "posted " + c.signal + " to"
	c.noun = "flow"
	return c.run(ctx, words)
}
