package search

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Every word narrows the filter, whatever the order, and the filter can be sent. An error names the word that is wrong.
// The words are separated by line breaks.
func FuzzRead(f *testing.F) {
	for _, name := range Names {
		f.Add(strings.Fields(strings.ReplaceAll(examples[name], ",", " "))[0])
	}
	for _, words := range []string{
		"", "smtp\nQueue:bulk\nerror:no such user", "0199ab\nbatch:3", "0199ab/emails/3", "at:-\nfor:worker\nundo:no", "kind:a\nb", "state:failed",
		"created:3d..2d\nended:..14:00\nsince:2026-11-20T14:00+02:00..\nopen:1d12h", "created:2d..3d", "ended:..", "open:99999d", "args:Zo\xeb",
	} {
		f.Add(words)
	}
	now := time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		words := strings.Split(text, "\n")
		filter, err := Read(words, now)
		reversed := slices.Clone(words)
		slices.Reverse(reversed)
		if other, _ := Read(reversed, now); !proto.Equal(filter, other) {
			t.Fatalf("the words mean %v, but backwards %v", filter, other)
		}
		if err != nil {
			if !slices.ContainsFunc(words, func(word string) bool { return namesWord(err.Error(), word) }) {
				t.Fatalf("the error names no word: %v", err)
			}
			return
		}
		if _, err := proto.Marshal(filter); err != nil {
			t.Fatalf("the filter cannot be sent: %v", err)
		}
		for i, word := range words {
			wider, err := Read(slices.Delete(slices.Clone(words), i, i+1), now)
			if err != nil && filter.Batch != nil {
				continue // the batch has lost its workflow
			}
			if err != nil || !isNarrower(filter, wider) {
				t.Fatalf("the filter is %v, and without %q it is %v: %v", filter, word, wider, err)
			}
		}
	})
}

func namesWord(message, word string) bool {
	name, _ := split(word)
	return strings.HasPrefix(message, name+": ") || strings.HasPrefix(message, strconv.Quote(word))
}

// isNarrower reports whether a filter has all conditions of another one, and more.
func isNarrower(filter, other *heddlev1.JobFilter) bool {
	both := proto.CloneOf(filter)
	proto.Merge(both, other)
	return proto.Equal(both, filter) && !proto.Equal(filter, other)
}
