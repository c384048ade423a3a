// Package workfile reads workflow files and their lists, and makes graphs of them. docs/files.md describes the
// files. The package calls no engine and starts no goroutine; the command line and the ready-made worker use it.
package workfile

import (
	"cmp"
	_ "embed"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/resource"
)

// Schema is the JSON Schema of workflow files, for editors. Read checks more than a schema can say.
//
//go:embed schema.json
var Schema string

// File is a workflow file without mistakes.
type File struct {
	Path string
	Name string
	// Once is the unique key, if there is one.
	Once string
	// Tenant is that of the run, and of the entries that have none.
	Tenant string
	Inputs map[string]string
	Limits []*heddlev1.Limit
	// Schedule has no work yet. If nil, the file has none.
	Schedule *heddlev1.Schedule
	Entries  []*Entry
	// Series is nil unless the file has each at its top, and a job reads it.
	Series *Series
	// Page is the address of the admin page, for ${run.url}. The caller sets it.
	Page string
	// Aliases names the rows of an encrypted run. The caller sets it.
	Aliases rows.Aliases
	// Under is the path of the batch that gets the file's entries, if a job runs the file.
	Under string
	// Follows has the mails that come before those of a file that a job runs. Dead has the addresses, by their
	// Identity, that have turned out there not to exist. That job sets both before it reads the lists.
	Follows EarlierMails
	Dead    map[string]bool
	// Warnings are about what is allowed, but is probably not meant.
	Warnings []Mistake

	outline *Outline
	// readAt is when the file was read, in the file's time zone.
	readAt time.Time
	// readsPeriod is set if the file has ${run.since}.
	readsPeriod bool
	// inRun has the lists of the run to which rows are added, by the names of their entries.
	inRun map[string]*listInRun
	// limitKeys are the places of Limits, by their match.
	limitKeys map[string]*yaml.Node
	// listsErr says why LookAhead could not read the file's lists.
	listsErr error
}

var fileKeys = []string{"name", "jobs", "once", "inputs", "limits", "schedule", "each", "tenant"}

// Read reads the text of a workflow file, and the files that it inserts. Its error is Mistakes. It does not
// read the lists: see Entry.ReadRows. For a series, it returns a file that runs the series.
func Read(path, text string, inputs map[string]string, now time.Time) (*File, error) {
	r := &reader{path: path, now: now, file: &File{Path: path, Inputs: map[string]string{}}}
	return r.readForCommand(text, inputs)
}

// ReadForTrial is Read for a file of which only samples are sent. It needs no key.
func ReadForTrial(path, text string, inputs map[string]string, now time.Time) (*File, error) {
	r := &reader{path: path, now: now, file: &File{Path: path, Inputs: map[string]string{}}, isTrial: true}
	return r.readForCommand(text, inputs)
}

func (r *reader) readForCommand(text string, inputs map[string]string) (*File, error) {
	file, err := r.read(text, inputs)
	if err != nil || file.Series == nil {
		return file, err
	}
	return file.reading(inputs)
}

func (r *reader) read(text string, inputs map[string]string) (*File, error) {
	root := r.parse(text)
	switch {
	case root == nil:
	case !r.finite(root, 0):
		r.fault(root, "the file is nested too deeply, or its aliases expand to too much data")
	case root.Kind != yaml.MappingNode:
		r.fault(root, "this is not a workflow file; it needs the keys \"name\" and \"jobs\"")
	default:
		r.top(root, inputs)
	}
	if r.forbidden != nil {
		return nil, r.forbidden
	}
	if err := r.err(); err != nil {
		return nil, err
	}
	r.file.outline, r.file.readAt = r.outline(root), r.now
	return r.file, nil
}

func (r *reader) top(root *yaml.Node, inputs map[string]string) {
	f, at := r.file, r.fields(root, "the file", fileKeys)
	if at["name"] == nil {
		r.fault(root, "the file has no name; add one, such as name: spring-news")
	}
	f.Name = r.name(at["name"], "name")
	if strings.Contains(f.Name, "${") {
		r.fault(at["name"], "name cannot have placeholders")
	}
	if !r.byJob { // only the submitted file names the run
		r.checkNameOfRun(at["name"])
	}
	r.inputs(root, at["inputs"], inputs)
	f.Limits, f.Schedule = r.limits(at["limits"]), r.schedule(at["schedule"])
	r.tenant(at["tenant"])
	r.series(at)
	for _, p := range r.pairs(at["jobs"], "jobs") {
		f.Entries = append(f.Entries, r.entry(p))
	}
	if jobs := at["jobs"]; isNull(jobs) || jobs.Kind == yaml.MappingNode && len(jobs.Content) == 0 {
		r.fault(root, "the file has no jobs; add at least one under the jobs key")
	}
	r.checkSeriesEntries()
	if f.Series == nil {
		r.once(at["once"])
	}
	r.checkLinks()
	r.checkWaitsForOwnRun()
	r.checkUses()
	r.warnOfIdleParts(at)
	r.warnOfOvertakenSleeps()
	r.warnOfEarlyLists()
	if r.byJob && at["schedule"] != nil && f.Series == nil {
		r.fault(at["schedule"], "a nested workflow file cannot have a schedule; move the schedule to the parent workflow file")
	}
}

func (r *reader) tenant(n *yaml.Node) {
	if n == nil {
		return
	}
	r.file.Tenant = r.withInputs(n, "tenant")
	if err := (&resource.Lane{Tenant: r.file.Tenant}).Check(); err != nil {
		r.fault(n, "%v", err)
	}
}

func (r *reader) checkNameOfRun(n *yaml.Node) {
	r.checkNoZeroByte(n, "name", r.file.Name)
	if strings.Contains(r.file.Name, "/") {
		r.fault(n, "name: %q contains a slash, which separates the names in a path; use another character, such as -", r.file.Name)
	}
}

func (r *reader) inputs(root, n *yaml.Node, given map[string]string) {
	for _, p := range r.pairs(n, "inputs") {
		value, isGiven := given[p.name]
		if byDefault := r.scalar(p.value, "the input "+p.name); !isGiven {
			value = byDefault
		}
		switch {
		case !placeholder.IsName(p.name):
			r.fault(p.key, "%q cannot be the name of an input; use letters, digits, - and _", p.name)
		case !isGiven && p.value.Tag == "!!null":
			value = "x" // so that it is not missed a second time
			r.fault(p.key, "the input %s has no default; %s", p.name, r.howToSet(p.name))
		case !utf8.ValidString(value):
			r.fault(p.key, "the input %s is %q, which is not valid UTF-8; convert it to that encoding", p.name, value)
		}
		r.file.Inputs[p.name] = value
	}
	for name := range given {
		if _, ok := r.file.Inputs[name]; !ok {
			r.fault(root, "%s sets %q, which is not one of the file's inputs; %s", r.starter(), name, suggest(name, slices.Sorted(maps.Keys(r.file.Inputs))))
		}
	}
}

func (r *reader) once(n *yaml.Node) {
	f := r.file
	switch {
	case n == nil:
	case n.Tag == "!!bool" && strings.EqualFold(n.Value, "false"):
	case n.Tag == "!!bool", n.Style == 0 && slices.Contains([]string{"yes", "no"}, strings.ToLower(n.Value)):
		r.fault(n, `"once" needs a unique key for this run, such as spring-2027, or false`)
	case f.Schedule != nil:
		r.fault(n, `set "once" or "schedule", not both`)
	default:
		f.Once = r.withInputs(n, "once")
		if len(f.Once) > bounds.Text {
			r.fault(n, "the once key has %d bytes; the limit is %d", len(f.Once), bounds.Text)
		}
		if r.byJob {
			r.warn(n, "the once key has no effect in a nested workflow file, so emails that another run already sent may be sent again")
		} else {
			r.checkNoZeroByte(n, "once", f.Once)
		}
	}
	for _, e := range f.Entries {
		switch {
		case r.isTrial && f.Schedule == nil:
		case e.Run != nil && n == nil && f.Schedule == nil && !r.byJob:
			r.fault(e.at, `a file with "run" needs a once key, so that running it twice does not repeat the jobs of the nested workflow file; `+
				"add a line such as once: %s-%d, or once: false", f.Name, r.now.Year())
		case e.Each == nil, r.byJob:
		case f.Schedule != nil:
			r.fault(e.Each.at, `a file with a schedule cannot have "each", because the engine cannot read your list at run time; `+
				"move %s into a separate file, and replace it here with: %[1]s: {run: %[1]s.yaml}", e.Name)
		case n == nil:
			r.fault(e.Each.at, `a file with "each" needs a once key, so that running it twice does not repeat its rows; add a line such as once: %s-%d, or once: false`, f.Name, r.now.Year())
		}
	}
}

// beside returns the path of a file that the workflow file names. It is empty if that file may not be read.
func (r *reader) beside(path string) string {
	path = filepath.FromSlash(strings.ReplaceAll(path, `\`, "/"))
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(r.path), path)
	}
	if r.allow == nil {
		return path
	}
	if err := r.allow(path); err != nil {
		r.forbidden = cmp.Or(r.forbidden, fmt.Errorf("%s: %w", r.path, err))
		return ""
	}
	return path
}

// Entry returns the entry of this name, or nil.
func (f *File) Entry(name string) *Entry {
	for _, e := range f.Entries {
		if e.Name == name {
			return e
		}
	}
	return nil
}

// path returns the path that the entry with this name has in the run.
func (f *File) path(entry string) string {
	if f.Under == "" {
		return entry
	}
	return f.Under + "/" + entry
}

// Lists returns the entries that have rows, each after those that it waits for.
func (f *File) Lists() []*Entry { return f.listsIn(f.order()) }

// Close removes the temporary files with the rows.
func (f *File) Close() {
	if f.Series != nil {
		f.Series.list.Rows.close()
	}
	for _, e := range f.Entries {
		e.Rows.close()
		if e.Run != nil && e.Run.Ahead != nil {
			e.Run.Ahead.Close()
		}
	}
}
