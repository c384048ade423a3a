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

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// These constants bound how much of the arguments a list reads.
const (
	// argsBatchSize is the number of jobs whose arguments a search reads with one statement.
	argsBatchSize = 200
	// A search looks at the first maxSearchedArgsBytes of each job, and a list shows the first maxShownArgsBytes.
	maxSearchedArgsBytes = 64 << 10
	maxShownArgsBytes    = 200
	// maxPageArgsBytes bounds a page that has the whole arguments of its jobs.
	maxPageArgsBytes = 8 << 20
)

// argsFilter looks for a text in the arguments of jobs.
type argsFilter struct {
	args     string // in lower case
	argsHint string // a part of it that no writer of JSON escapes, by which Postgres leaves out most rows
	// argsFields is nil unless the text has the form "name: value, name: value", in which lists show fields. They find
	// those fields in JSON. The space after the first colon is optional.
	argsFields []*regexp.Regexp
}

var (
	neverEscaped = regexp.MustCompile(`[\w .@-]+`)
	shownField   = regexp.MustCompile(`(?:^|, +)([\w-]+): +`)
	firstField   = regexp.MustCompile(`^([A-Za-z_][\w-]*:) *`)
	plainNumber  = regexp.MustCompile(`^-?\d+(\.\d+)?$`)
	jsonEscapes  = regexp.MustCompile(`(?:\\u[[:xdigit:]]{4}|\\["\\/bfnrt])+`)
)

func newArgsFilter(text string) argsFilter {
	f := argsFilter{args: strings.ToLower(text)}
	if !strings.HasSuffix(text, ":") {
		text = firstField.ReplaceAllString(text, "$1 ")
	}
	if starts := shownField.FindAllStringSubmatchIndex(text, -1); len(starts) > 0 && starts[0][0] == 0 {
		values := shownField.Split(text, -1)[1:]
		for i, value := range values {
			name := text[starts[i][2]:starts[i][3]]
			pattern := `(?i)"` + name + `"\s*:\s*"?` + regexp.QuoteMeta(value)
			if plainNumber.MatchString(value) { // 33 must not find 330
				pattern += `[\s",}]`
			}
			f.argsFields = append(f.argsFields, regexp.MustCompile(pattern))
		}
		text = strings.Join(values, ",")
	}
	for _, part := range neverEscaped.FindAllString(text, -1) {
		if len(part) > len(f.argsHint) {
			f.argsHint = strings.ToLower(part)
		}
	}
	return f
}

// matchesArgs reports whether arguments contain the filter's text or field, literally or with JSON escapes.
func (f *argsFilter) matchesArgs(args []byte) bool {
	contains := func(b []byte) bool {
		isMissing := func(field *regexp.Regexp) bool { return !field.Match(b) }
		return bytes.Contains(bytes.ToLower(b), []byte(f.args)) || f.argsFields != nil && !slices.ContainsFunc(f.argsFields, isMissing)
	}
	if contains(args) {
		return true
	}
	hasEscapes := bytes.IndexByte(args, '\\') >= 0
	return hasEscapes && contains(jsonEscapes.ReplaceAllFunc(args, unescapeJSON))
}

// unescapeJSON returns the characters that a sequence of valid JSON escapes stands for.
func unescapeJSON(escaped []byte) []byte {
	var text string
	_ = json.Unmarshal(slices.Concat([]byte(`"`), escaped, []byte(`"`)), &text) // jsonEscapes matches only valid escapes
	return []byte(text)
}

// filterByArgs returns the rows whose arguments match. For a viewer, no notification job matches, because searches would
// reveal its hidden arguments letter by letter.
func (v *Views) filterByArgs(ctx context.Context, f *jobFilter, rows []jobRow) (matching []jobRow, err error) {
	if access.From(ctx).Role == access.Viewer {
		rows = slices.DeleteFunc(slices.Clone(rows), func(r jobRow) bool { return isNotificationLane(r.Key) })
	}
	for part := range slices.Chunk(rows, argsBatchSize) {
		p := db.ArgsOfJobsParams{Most: maxSearchedArgsBytes}
		for i := range part {
			p.WorkflowIds = append(p.WorkflowIds, part[i].WorkflowID)
			p.Nodes = append(p.Nodes, part[i].Node)
		}
		args, err := v.readArgs(ctx, p)
		if err != nil {
			return nil, err
		}
		for i := range part {
			if f.matchesArgs(args[i]) {
				matching = append(matching, part[i])
			}
		}
	}
	return matching, nil
}

// readArgs returns the arguments of jobs, in their order.
func (v *Views) readArgs(ctx context.Context, p db.ArgsOfJobsParams) ([][]byte, error) {
	if len(p.Nodes) == 0 {
		return nil, nil
	}
	p.First, p.Last = tables.BoundsOf(p.WorkflowIds)
	rows, err := v.readDB.ArgsOfJobs(ctx, p)
	args := make([][]byte, len(p.Nodes))
	for _, r := range rows {
		args[r.Ord-1] = r.Args
	}
	return args, err
}

// countRowsWhoseArgsFit returns how many rows fit into a page with their whole arguments; the first always does.
func countRowsWhoseArgsFit(rows []jobRow) int {
	size := 0
	for i := range rows {
		size += int(tables.ArgsBytesInPayloads(rows[i].Flags))
		if size > maxPageArgsBytes && i > 0 {
			return i
		}
	}
	return len(rows)
}

// keysOfJobs returns the workflow and the node of each job.
func keysOfJobs(jobs []*heddlev1.Job) (ids []uid.Workflow, nodes []int32, err error) {
	for _, j := range jobs {
		id, err := tables.ParseWorkflowID(j.GetWorkflowId())
		if err != nil {
			return nil, nil, err
		}
		ids, nodes = append(ids, id), append(nodes, j.GetNode())
	}
	return ids, nodes, nil
}

// showUndone sets Undone for the jobs that had ended once before a command took that end back.
func (v *Views) showUndone(ctx context.Context, jobs []*heddlev1.Job) error {
	ids, nodes, err := keysOfJobs(jobs)
	if err != nil || len(jobs) == 0 {
		return err
	}
	among := db.UndoneAmongParams{Ids: ids, Nodes: nodes}
	among.First, among.Last = tables.BoundsOf(ids)
	undone, err := v.readDB.UndoneAmong(ctx, among)
	for _, i := range undone {
		jobs[i].Undone = true
	}
	return err
}

// showArgs fills in the start of each job's arguments and, if whole is set, the whole arguments. It includes showUndone.
func (v *Views) showArgs(ctx context.Context, jobs []*heddlev1.Job, whole bool) error {
	if err := v.showUndone(ctx, jobs); err != nil {
		return err
	}
	ids, nodes, err := keysOfJobs(jobs)
	if err != nil {
		return err
	}
	p := db.ArgsOfJobsParams{WorkflowIds: ids, Nodes: nodes, Most: maxShownArgsBytes}
	if whole {
		p.Most = math.MaxInt32 - 1
	}
	args, err := v.readArgs(ctx, p)
	for i, all := range args {
		jobs[i].ArgsStart = argsPrefix(all)
		if whole {
			jobs[i].Args = all
		}
	}
	return err
}

// argsPrefix returns the first whole characters of arguments, or "" if they are not text.
func argsPrefix(args []byte) string {
	start := args[:min(len(args), maxShownArgsBytes)]
	for len(start) > maxShownArgsBytes-utf8.UTFMax && !utf8.Valid(start) {
		start = start[:len(start)-1]
	}
	if !utf8.Valid(start) || bytes.IndexByte(start, 0) >= 0 {
		return ""
	}
	return string(start)
}
