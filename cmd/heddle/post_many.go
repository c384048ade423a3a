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
		return usage("heddle post needs a signal after the search words, as in: heddle post kind:flow:sell at:packed packed")
	}
	c.valueJSON, err = signalValue(rest[1:])
	if err != nil {
		return err
	}
	c.e, err = c.p.open()
	if err != nil {
		return err
	}
	c.action, c.applies, c.signal, c.words = heddlev1.Action_ACTION_POST, notEnded, rest[0], words
	c.name, c.verb, c.past, c.noun = "post", "post "+c.signal+" to", "posted "+c.signal+" to", "flow"
	return c.run(ctx, words)
}
