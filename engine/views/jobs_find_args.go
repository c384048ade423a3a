package views

import (
	"bytes"
	"context"
	"encoding/json"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Bounds of what is read of arguments.
const (
	argsAtOnce   = 200      // jobs whose arguments are searched together
	argsSearched = 64 << 10 // bytes of each
	argsShown    = 200      // bytes of each in a list
	argsOfPage   = 8 << 20  // bytes of a page with whole arguments
)

// argsFilter looks for a text in the arguments of jobs.
type argsFilter struct {
	args     string // in lower case
	argsHint string // a part of it that no writer of JSON escapes, by which Postgres leaves out most rows
}

var (
	neverEscaped = regexp.MustCompile(`[\w .@-]+`)
	escapes      = regexp.MustCompile(`(?:\\u[[:xdigit:]]{4}|\\["\\/bfnrt])+`)
)

func newArgsFilter(text string) argsFilter {
	f := argsFilter{args: strings.ToLower(text)}
	for _, part := range neverEscaped.FindAllString(text, -1) {
		if len(part) > len(f.argsHint) {
			f.argsHint = strings.ToLower(part)
		}
	}
	return f
}

// inArgs reports whether arguments have the text, as it is or as JSON escapes it.
func (f *argsFilter) inArgs(args []byte) bool {
	has := func(b []byte) bool { return bytes.Contains(bytes.ToLower(b), []byte(f.args)) }
	return has(args) || bytes.IndexByte(args, '\\') >= 0 && has(escapes.ReplaceAllFunc(args, func(escaped []byte) []byte {
		var text string
		_ = json.Unmarshal(slices.Concat([]byte(`"`), escaped, []byte(`"`)), &text) // the pattern has only valid escapes
		return []byte(text)
	}))
}

// withArgs returns the rows whose arguments match.
func (v *Views) withArgs(ctx context.Context, f *jobFilter, rows []viewRow) (kept []viewRow, err error) {
	for part := range slices.Chunk(rows, argsAtOnce) {
		p := db.ArgsOfJobsParams{Most: argsSearched}
		for i := range part {
			p.WorkflowIds, p.Nodes = append(p.WorkflowIds, part[i].WorkflowID), append(p.Nodes, part[i].Node)
		}
		args, err := v.readArgs(ctx, p)
		if err != nil {
			return nil, err
		}
		for i := range part {
			if f.inArgs(args[i]) {
				kept = append(kept, part[i])
			}
		}
	}
	return kept, nil
}

// readArgs returns the arguments of jobs, in their order.
func (v *Views) readArgs(ctx context.Context, p db.ArgsOfJobsParams) ([][]byte, error) {
	if len(p.Nodes) == 0 {
		return nil, nil
	}
	rows, err := v.rdb.ArgsOfJobs(ctx, p)
	args := make([][]byte, len(p.Nodes))
	for _, r := range rows {
		args[r.Ord-1] = r.Args
	}
	return args, err
}

// fitArgs returns how many rows fit into a page with their whole arguments; the first always does.
func fitArgs(rows []viewRow) int {
	size := 0
	for i := range rows {
		size += int(tables.ArgsBytesInPayloads(rows[i].Flags))
		if size > argsOfPage && i > 0 {
			return i
		}
	}
	return len(rows)
}

// showArgs gives jobs the start of their arguments and, if whole is set, all of them. It also marks those with an undone end.
func (v *Views) showArgs(ctx context.Context, jobs []*heddlev1.Job, whole bool) error {
	p := db.ArgsOfJobsParams{Most: argsShown}
	if whole {
		p.Most = math.MaxInt32 - 1
	}
	for _, j := range jobs {
		id, err := tables.ParseWorkflowID(j.GetWorkflowId())
		if err != nil {
			return err
		}
		p.WorkflowIds, p.Nodes = append(p.WorkflowIds, id), append(p.Nodes, j.GetNode())
	}
	undone, err := v.rdb.UndoneAmong(ctx, db.UndoneAmongParams{Ids: p.WorkflowIds, Nodes: p.Nodes})
	if err != nil {
		return err
	}
	for _, i := range undone {
		jobs[i].Undone = true
	}
	args, err := v.readArgs(ctx, p)
	for i, all := range args {
		jobs[i].ArgsStart = startOf(all)
		if whole {
			jobs[i].Args = all
		}
	}
	return err
}

// startOf returns the first whole characters of arguments, or "" if they are not text.
func startOf(args []byte) string {
	start := args[:min(len(args), argsShown)]
	for len(start) > argsShown-utf8.UTFMax && !utf8.Valid(start) {
		start = start[:len(start)-1]
	}
	if !utf8.Valid(start) || bytes.IndexByte(start, 0) >= 0 {
		return ""
	}
	return string(start)
}
