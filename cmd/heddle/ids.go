package main

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/search"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

var (
	begunID = regexp.MustCompile(`^[0-9a-fA-F-]{4,36}(/.*)?$`)
	wholeID = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(/\d{1,9})?$`)
	// lastDigits is how the admin page shortens an id.
	lastDigits = regexp.MustCompile(`^[0-9a-fA-F]{8}$`)
)

// node is a workflow, or a job or batch in it.
type node struct {
	workflow string
	number   int32 // -1: the workflow itself
}

func (n node) String() string {
	if n.number < 0 {
		return n.workflow
	}
	return n.workflow + "/" + strconv.Itoa(int(n.number))
}

// find returns what a word names: the beginning of an id, its last eight digits or a unique key. Each of them may be
// followed by a path or a number.
func find(ctx context.Context, e *dial.Engine, word string) (node, error) {
	id, err := idOf(ctx, e, word)
	if err != nil {
		return node{}, err
	}
	id = strings.TrimSuffix(id, "/")
	if !wholeID.MatchString(id) {
		id, err = completeID(ctx, e, id)
		if err != nil {
			return node{}, err
		}
	}
	workflow, number, _ := strings.Cut(id, "/")
	if number == "" {
		return node{workflow, -1}, nil
	}
	n, err := strconv.ParseInt(number, 10, 32)
	return node{workflow, int32(n)}, err
}

// idOf returns a word with the whole id of its run in the place of a part of that id, or of a unique key.
// A word that looks like the beginning of an id is tried as one first, and any other word as a key first.
func idOf(ctx context.Context, e *dial.Engine, word string) (string, error) {
	if strings.TrimSpace(word) == "" {
		return "", usage("%q is not an id such as 01a28863-1f0e or 01a28863-1f0e/emails/letter", word)
	}
	run, _, _ := strings.Cut(word, "/")
	asID := func() (string, error) {
		if wholeID.MatchString(run) {
			return word, nil
		}
		if !begunID.MatchString(word) {
			return "", unknownRun{fmt.Errorf("%q is not an id such as 01a28863-1f0e, and no run has that unique key", word)}
		}
		id, err := completeID(ctx, e, run)
		return id + word[len(run):], err
	}
	if !search.IsID(word) || isOtherUUID(run) {
		if id, err := runOfKey(ctx, e, word); !isUnknownRun(err) {
			return id, err
		}
		return asID()
	}
	id, err := asID()
	if isUnknownRun(err) {
		if keyed, missing := runOfKey(ctx, e, word); missing == nil {
			return keyed, nil
		}
	}
	return id, err
}

// isOtherUUID reports whether a word is a UUID that cannot be the id of a run. Unique keys often are.
func isOtherUUID(word string) bool {
	const version = 14
	return wholeID.MatchString(word) && word[version] != '7'
}

// completeID asks the engine for the one id that a part stands for, and for the number of the node at its path.
func completeID(ctx context.Context, e *dial.Engine, part string) (string, error) {
	res, err := e.Workflows.FindIds(ctx, connect.NewRequest(&heddlev1.FindIdsRequest{Prefix: part}))
	if err != nil {
		return "", err
	}
	digits, _, _ := strings.Cut(part, "/")
	switch ids := res.Msg.GetIds(); {
	case len(ids) == 1:
		return ids[0], nil
	case len(ids) > 1:
		return "", fmt.Errorf("several ids begin with %s; type more of the one you mean:\n%s", digits, strings.Join(ids, "\n"))
	case lastDigits.MatchString(digits):
		return "", unknownRun{fmt.Errorf("no id begins with %s, and no recent one ends with it; for older work, give the whole id", digits)}
	}
	return "", unknownRun{fmt.Errorf("no workflow or job has an id that begins with %s", digits)}
}

// short returns the beginning of an id that is usually enough: its time. Where nothing is to be
// cut, it returns the whole id.
func (p *program) short(id string) string {
	const time = 13
	workflow, number, inside := strings.Cut(id, "/")
	if p.out.Width == 0 || len(workflow) < time {
		return id
	}
	if inside {
		return workflow[:time] + "/" + number
	}
	return workflow[:time]
}
