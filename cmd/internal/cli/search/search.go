// Package search reads the words with which people look for jobs, such as kind:smtp. They are those of
// the admin page (engine/admin/ui/src/filter.ts), and testdata/cases.json tests both readers.
package search

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Names are what may stand before the colon of a word.
var Names = []string{
	"kind", "queue", "name", "id", "workflow", "batch", "error", "tag", "unique", "uses", "key", "tenant", "args", "created", "ended", "like", "undo", "problem",
	"at", "for", "since", "attempt", "open", "resolved", "within", "card",
}

// NoCall is the value of at: for flows that stand at no call.
const NoCall = "-"

var examples = map[string]string{
	"kind": "kind:mail.send", "queue": "queue:bulk", "name": "name:welcome", "id": "id: followed by a job ID", "workflow": "workflow: followed by a workflow ID",
	"batch": "batch:3", "error": "error:timeout", "tag": "tag:urgent", "unique": "unique:order-7", "created": "created:2h", "ended": "ended:2h", "like": `like:"timeout after …"`,
	"uses": "uses:smtp/example.com", "key": "key:customer-7", "tenant": "tenant:acme", "args": "args:anna@example.com",
	"undo": "undo:failed, undo:skipped, undo:unsure, undo:done, undo:running or undo:no", "problem": "problem:stuck, problem:mark or problem:mailbox",
	"at": "at:label", "for": "for:message, for:time, for:job, for:failing, for:approval, for:run, for:first, for:worker or for:fix", "since": "since:..2d",
	"attempt": "attempt:cutoff", "open": "open:2h or open:2026-11-20T14:00", "resolved": "resolved:yes or resolved:no",
	"within": "within:3", "card": "card:3",
}

// instead says what to write in the place of words that people try.
var instead = map[string]string{
	"state": "write --state failed",
	"mark":  "write undo:failed, undo:skipped, undo:unsure or undo:done, or problem:mark for flows whose compensation is incomplete",
	"stuck": "write problem:stuck",
	"from":  "write ended:2h for jobs that finished in the last two hours, or created:2h",
	"to":    "write ended:..2h for jobs that finished more than two hours ago, or created:..2h",
}

var (
	named = regexp.MustCompile(`(?s)^([A-Za-z]+):(.*)$`)
	// An id begins with its time, so with 0 for the next 500 years. That tells it from kinds such as "feed".
	begunID = regexp.MustCompile(`^0[0-9a-fA-F]{3}[0-9a-fA-F-]{0,32}(/.*)?$`)
	number  = regexp.MustCompile(`^\d{1,9}$`)
)

// IsID reports whether a word is an id or its beginning, which may be followed by a path or a number.
func IsID(word string) bool { return begunID.MatchString(word) }

// IsNamed reports whether a word begins with a name and a colon, as search words do.
func IsNamed(word string) bool { return named.MatchString(word) }

// Read returns the filter that words mean. A word without a name is an id if it looks like one, and
// otherwise a kind. Ids are left as they were typed: the caller completes their beginnings.
// A word that cannot be understood is an error, since without it a change would reach too many jobs.
func Read(words []string, now time.Time) (*heddlev1.JobFilter, error) {
	f, seen := &heddlev1.JobFilter{}, map[string]string{}
	for _, word := range words {
		name, value := split(word)
		if !slices.Contains(Names, name) {
			hint, ok := instead[name]
			if !ok {
				hint = fmt.Sprintf("write kind:%s for a job of that kind, or use one of %s:", word, strings.Join(Names, ": "))
			}
			return nil, fmt.Errorf("%s: is not a filter; %s", name, hint)
		}
		if strings.TrimSpace(value) == "" {
			return nil, fmt.Errorf("%s: is empty; write %s", name, examples[name])
		}
		if !utf8.ValidString(value) {
			return nil, fmt.Errorf("%s: %q is not text in UTF-8; set the terminal or the script to that encoding", name, value)
		}
		if first, twice := seen[name]; twice {
			return nil, fmt.Errorf("%q and %q both set %s:, but each filter can be used only once; remove one, or use quotes if you meant one value with spaces", first, word, name)
		}
		seen[name] = word
		if err := put(f, name, value, now); err != nil {
			return nil, fmt.Errorf("%s: %s %w", name, value, err)
		}
	}
	for _, name := range []string{"batch", "within", "card"} {
		if seen[name] != "" && f.WorkflowId == nil {
			return nil, fmt.Errorf("%s: only works together with workflow:", name) //nolint:revive,staticcheck // the colon is part of the word
		}
	}
	return f, nil
}

func split(word string) (name, value string) {
	switch m := named.FindStringSubmatch(word); {
	case m != nil:
		return strings.ToLower(m[1]), m[2]
	case !IsID(word):
		return "kind", word
	case strings.Contains(word, "/"):
		return "id", word
	}
	return "workflow", word
}

// nodeNumber parses the number of a node. noun says what sort of node is expected.
func nodeNumber(value, noun string) (*int32, error) {
	if !number.MatchString(value) {
		return nil, errors.New("is not the number of a " + noun)
	}
	n, err := strconv.ParseInt(value, 10, 32)
	return new(int32(n)), err
}

func put(f *heddlev1.JobFilter, name, value string, now time.Time) (err error) {
	switch name {
	case "id":
		f.Id = &value
		if !IsID(value) {
			return errors.New("is not a job ID; write the workflow ID, a slash and the job number")
		}
	case "workflow":
		f.WorkflowId = &value
		if !IsID(value) || strings.Contains(value, "/") {
			return errors.New("is not a workflow ID")
		}
	case "batch":
		f.Batch, err = nodeNumber(value, "batch")
	case "within":
		f.Within, err = nodeNumber(value, "batch")
	case "card":
		f.Card, err = nodeNumber(value, "node")
	case "undo":
		if value == "running" || value == "no" {
			f.Undoing = new(value == "running")
			return nil
		}
		for mark, word := range flow.MarkWords {
			if word == value {
				f.Mark = &mark
				return nil
			}
		}
		return errors.New("is not a compensation status; write " + examples[name])
	case "problem":
		f.Stuck, f.MarkOpen, f.MailboxFilling = value == "stuck", value == "mark", value == "mailbox"
		if !f.Stuck && !f.MarkOpen && !f.MailboxFilling {
			return errors.New("is not a type of flow problem; write " + examples[name])
		}
	case "at":
		if value == NoCall {
			value = ""
		}
		f.At = &value
	case "for":
		f.WaitingFor = flow.WaitingForWord(value)
		if f.WaitingFor == nil {
			return errors.New("is not something that flows wait for; write " + examples[name])
		}
	case "since":
		f.StandingFrom, f.StandingTo, err = span(name, value, now)
	case "attempt":
		f.CutOff = value == "cutoff"
		if !f.CutOff {
			return errors.New("is not a supported value; write " + examples[name])
		}
	case "resolved":
		f.Resolved = new(value == "yes")
		if value != "yes" && value != "no" {
			return errors.New("is neither yes nor no; write " + examples[name])
		}
	case "open":
		at, err := when.Past(value, now)
		if err != nil || at.Unix() < 0 {
			return errors.New("is not a time; write " + examples[name])
		}
		f.OpenAt = timestamppb.New(at)
	case "created":
		f.From, f.To, err = span(name, value, now)
	case "ended":
		f.EndedFrom, f.EndedTo, err = span(name, value, now)
	default:
		*map[string]**string{
			"kind": &f.Kind, "queue": &f.Queue, "name": &f.Name, "error": &f.Error, "tag": &f.Tag, "unique": &f.Unique, "like": &f.ErrorGroup,
			"uses": &f.Uses, "key": &f.Key, "tenant": &f.Tenant, "args": &f.Args,
		}[name] = &value
	}
	return err
}

// span reads a stretch of time: "2h" is since then, "..2h" before then, and "3d..2d" between.
func span(name, text string, now time.Time) (from, to *timestamppb.Timestamp, err error) {
	first, last, _ := strings.Cut(text, "..")
	wrong := first == "" && last == ""
	read := func(text string) *timestamppb.Timestamp {
		if text == "" {
			return nil
		}
		at, err := when.Past(text, now)
		wrong = wrong || err != nil || at.Unix() < 0
		return timestamppb.New(at)
	}
	from, to = read(first), read(last)
	switch {
	case wrong:
		return nil, nil, fmt.Errorf("is not a time; write %[1]s:2h, %[1]s:2026-11-20T14:00, or %[1]s:3d..2d for a time range", name)
	case from != nil && to != nil && !from.AsTime().Before(to.AsTime()):
		return nil, nil, fmt.Errorf("ends before it begins; write the earlier time first, as in %s:3d..2d", name)
	}
	return from, to, nil
}
