package sdktest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/hooks"
)

// SubmittedJob is a job or a flow as it was submitted.
type SubmittedJob[A any] struct {
	Args A
	// Options include the defaults of the kind, but not those of an engine. Headers include those
	// of the workflow and of the propagators. In a graph, the unique key is that of the workflow.
	// A key that UniqueByArgs has made is in Unique.
	Options heddle.JobOptions
	// Workflow is the name of its graph. It is empty for a job that was submitted on its own.
	Workflow string
	// Run is nil in a graph that came from heddle_submit.
	Run *Run
}

// submittedJob is one of any kind.
type submittedJob struct {
	SubmittedJob[[]byte]
	kind string
}

// Submitted returns the jobs of a kind that were submitted, on their own or in a graph, in
// order, whether or not they have run. Work that has joined the holder of its unique key is
// left out. So is what handlers add to their own workflows, and what schedules start.
func Submitted[A, R any](e *Engine, k AnyKind[A, R]) []SubmittedJob[A] {
	e.t.Helper()
	defer e.lock()()
	var all []SubmittedJob[A]
	for _, j := range e.submitted {
		if j.kind != kindOf(k) {
			continue
		}
		job := SubmittedJob[A]{Options: j.Options, Workflow: j.Workflow, Run: j.Run}
		e.decodeArgs(k, j.Args, &job.Args)
		all = append(all, job)
	}
	return all
}

// WantSubmitted ends the test unless exactly one of the jobs that [Submitted] would list is
// like want: of its kind, with equal arguments, and with every option that want sets. It may have
// more tags, headers and resources. WantSubmitted returns the run of that job.
func (e *Engine) WantSubmitted(want heddle.Job) *Run {
	e.t.Helper()
	_, body, err := heddle.Encode(e.t.Context(), nil, want)
	if err != nil { // it may have a name
		wf := heddle.NewWorkflow("want")
		wf.Add(want)
		var inGraph error
		_, body, inGraph = heddle.Encode(e.t.Context(), nil, wf)
		if inGraph == nil {
			err = nil
		}
	}
	s := &heddlev1.Submission{}
	if err == nil {
		err = proto.Unmarshal(body, s)
	}
	e.hashUniqueKeys(want, s)
	wanted := jobsOf(s)
	if err != nil || len(wanted) != 1 {
		e.t.Fatalf("sdktest: WantSubmitted needs a job or a flow from Kind.Job: %v", err)
	}
	w := wanted[0]

	defer e.lock()()
	var found []*Run
	var same, others []string
	for _, j := range e.submitted {
		switch why := j.differs(&w); {
		case j.kind != w.kind:
			others = append(others, j.kind)
		case why == "":
			found = append(found, j.Run)
		default:
			same = append(same, why)
		}
	}
	what := fmt.Sprintf("a job of kind %q with the arguments %s", w.kind, w.Args)
	switch {
	case len(found) > 1:
		e.t.Fatalf("sdktest: %s was submitted %d times, want once", what, len(found))
	case len(found) == 1:
	case len(same) > 0:
		e.t.Fatalf("sdktest: %s was not submitted; of the %d jobs of that kind:\n\t%s", what, len(same), strings.Join(same[:min(len(same), 10)], "\n\t"))
	case len(others) > 0:
		slices.Sort(others)
		e.t.Fatalf("sdktest: %s was not submitted, but only jobs of the kinds %q", what, slices.Compact(others))
	default:
		e.t.Fatalf("sdktest: %s was not submitted, and nothing else was; after a transaction, call ImportSQL or ImportPgx first", what)
	}
	return found[0]
}

// differs says how the job is not like want, or returns "".
func (j *submittedJob) differs(want *submittedJob) string {
	if !reflect.DeepEqual(jsonValue(j.Args), jsonValue(want.Args)) {
		return fmt.Sprintf("one has the arguments %s", j.Args)
	}
	return lacks("", reflect.ValueOf(j.Options), reflect.ValueOf(want.Options))
}

// jsonValue leaves out what does not matter in JSON: spaces, and the order of keys.
func jsonValue(text []byte) any {
	var v any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if len(text) > 0 && d.Decode(&v) != nil {
		return text
	}
	return v
}

// lacks names the first option that want sets and got does not have, or returns "".
func lacks(name string, got, want reflect.Value) string {
	if want.IsZero() {
		return ""
	}
	var has bool
	switch w := want.Interface().(type) {
	case *heddle.Retry:
		if got.IsNil() {
			got = reflect.ValueOf(&heddle.Retry{})
		}
		return lacks(name+".", got.Elem(), want.Elem())
	case heddle.JobOptions, heddle.Retry:
		for i := range want.NumField() {
			if why := lacks(name+want.Type().Field(i).Name, got.Field(i), want.Field(i)); why != "" {
				return why
			}
		}
		return ""
	case time.Time:
		has = w.Equal(got.Interface().(time.Time))
	case []string:
		has = !slices.ContainsFunc(w, func(s string) bool { return !slices.Contains(got.Interface().([]string), s) })
	case map[string]string:
		has = true
		for key, value := range w {
			has = has && got.Interface().(map[string]string)[key] == value
		}
	default:
		has = reflect.DeepEqual(got.Interface(), w)
	}
	if has {
		return ""
	}
	if want.Kind() == reflect.String {
		return fmt.Sprintf("one has these arguments, but %s is %q, want %q", name, got, want)
	}
	return fmt.Sprintf("one has these arguments, but %s is %v, want %v", name, got, want)
}

// accept is submit for what Submitted lists. An id that comes again changes nothing.
func (e *Engine) accept(s *heddlev1.Submission) (*Run, error) {
	e.t.Helper()
	if r := e.accepted[s.GetId()]; r != nil {
		return r, nil
	}
	if err := e.kinds.applyTo(s, heddlev1.OnConflict_ON_CONFLICT_RUN_AGAIN); err != nil {
		return nil, err
	}
	r, err := e.submit(s)
	if err != nil {
		return nil, err
	}
	e.accepted[s.GetId()] = r
	e.notifyWaiters(nil) // the id may have joined another run, or be waiting for its key
	if r.submitted != "joined" {
		e.note(s, r)
	}
	return r, nil
}

func (e *Engine) note(s *heddlev1.Submission, r *Run) {
	for _, j := range jobsOf(s) {
		j.Run = r
		e.submitted = append(e.submitted, j)
	}
}

// nodesOf returns the nodes of a submission, which may be a single job or flow.
func nodesOf(s *heddlev1.Submission) []*heddlev1.NodeSpec {
	switch {
	case s.GetJob() != nil:
		return []*heddlev1.NodeSpec{{Node: &heddlev1.NodeSpec_Job{Job: s.GetJob()}}}
	case s.GetFlow() != nil:
		return []*heddlev1.NodeSpec{{Node: &heddlev1.NodeSpec_Flow{Flow: s.GetFlow()}}}
	}
	return s.GetGraph().GetNodes()
}

func jobsOf(s *heddlev1.Submission) []submittedJob {
	var jobs []submittedJob
	for _, n := range nodesOf(s) {
		spec := flow.Spec(n)
		if spec == nil {
			continue
		}
		j := submittedJob{kind: spec.GetKind()}
		if n.GetFlow() != nil {
			j.kind = flow.Prefix + j.kind
		}
		j.Args, j.Workflow, j.Options = spec.GetArgs(), s.GetName(), optionsOf(s, spec)
		j.Options.Name = n.GetName()
		jobs = append(jobs, j)
	}
	return jobs
}

func optionsOf(s *heddlev1.Submission, job *heddlev1.JobSpec) heddle.JobOptions {
	o := hooks.OptionsOf(job, s).(heddle.JobOptions)
	o.Unique = s.GetUnique()
	if job.GetRunAt() != nil {
		o.RunAt = job.GetRunAt().AsTime()
	}
	if own := o.Headers; len(s.GetHeaders())+len(own) > 0 {
		o.Headers = make(map[string]string)
		maps.Copy(o.Headers, s.GetHeaders())
		maps.Copy(o.Headers, own)
	}
	return o
}
