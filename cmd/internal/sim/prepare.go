package sim

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/kinds"
	"github.com/heddle-io/heddle/internal/uid"
)

// preparer checks messages with package wire. That may change what it checks, so it gets copies.
type preparer struct{ limits wire.Limits }

// prepare is simhook.Config.Prepare.
func prepare(message proto.Message, stored *kinds.Table) (err error) {
	p := preparer{wire.DefaultLimits()}
	p.limits.Kinds = stored
	if m, ok := message.(interface{ GetWorkflowId() string }); ok && m.GetWorkflowId() != "" {
		if _, err := wire.WorkflowID("workflow_id", m.GetWorkflowId()); err != nil {
			return err
		}
	}
	switch m := message.(type) {
	case *heddlev1.Submission:
		return p.submission(m)
	case *heddlev1.AttemptReport:
		return p.report(m)
	case *heddlev1.Round:
		return p.round(m)
	case *heddlev1.PostRequest:
		return p.post(m)
	case *heddlev1.AppendRequest:
		return cmp.Or(wire.RequiredText("key", m.GetKey()), wire.Within("graph", p.addedGraph(m.GetGraph())))
	case *heddlev1.AppendPartRequest:
		_, err = p.limits.Part(proto.CloneOf(m))
		for _, node := range m.GetNodes() {
			moveArgs(flow.Spec(node))
		}
	case *heddlev1.KindServicePutRequest:
		return wire.Within("defaults", p.limits.KindDefaults(m.GetDefaults()))
	case *heddlev1.StepResult:
		if err := wire.RequiredText("step.name", m.GetStep().GetName()); err != nil {
			return err
		}
		m.Step.Result, _, err = p.limits.StepResultOf(m)
	case *heddlev1.SignalRequest:
		m.Value, err = p.limits.Value(m.GetValue(), m.GetValueJson())
	case *heddlev1.DismissRequest:
		m.Result, err = p.limits.Result(m.GetResult(), m.GetResultJson())
	case *heddlev1.RerunRequest:
		m.Args, err = p.limits.Args(m.GetArgs(), m.GetArgsJson())
	case *heddlev1.JobNews:
		_, err = wire.News(m, 0)
	case *heddlev1.OpenSessionRequest:
		_, err = wire.SessionTTL(m.GetTtl())
	}
	return err
}

func (p preparer) submission(s *heddlev1.Submission) error {
	if s == nil {
		return nil
	}
	checked, err := p.limits.Submission(proto.CloneOf(s))
	if err != nil {
		return err
	}
	s.Id = checked.ID.String()
	moveArgs(flow.Spec(s))
	return rewriteGraph(s.GetGraph(), false)
}

func (p preparer) post(m *heddlev1.PostRequest) error {
	if m == nil {
		return nil
	}
	checked, err := p.limits.Message(m)
	if err != nil {
		return err
	}
	m.Value = checked.Value
	if m.GetStart() != nil {
		_, err = p.limits.FlowToStart(proto.CloneOf(m.GetStart()), nil)
	}
	return wire.Within("start", cmp.Or(err, p.submission(m.GetStart())))
}

func (p preparer) report(m *heddlev1.AttemptReport) error {
	find := assumeExisting()
	checked, err := p.limits.ReportWithPaths(proto.CloneOf(m), func(_ uid.Workflow, path string) (dag.ID, error) { return find(path) })
	if err := cmp.Or(err, checked.ThenErr); err != nil {
		return err
	}
	m.Result = checked.Result
	m.Error = checked.Error
	return cmp.Or(rewriteGraph(m.GetThen(), true), p.rewriteRound(m.GetRound()))
}

func (p preparer) round(m *heddlev1.Round) error {
	if m == nil {
		return wire.Invalid("round", "is not set")
	}
	if _, err := p.limits.Round(proto.CloneOf(m)); err != nil {
		return err
	}
	return p.rewriteRound(m)
}

func (p preparer) rewriteRound(m *heddlev1.Round) (err error) {
	for _, nodes := range m.GetNodes() {
		err = cmp.Or(err, rewriteGraph(nodes.GetGraph(), true))
	}
	for _, delivery := range m.GetDeliveries() {
		err = cmp.Or(err, p.submission(delivery.GetChild()), p.post(delivery.GetMessage()))
	}
	return err
}

func (p preparer) addedGraph(graph *heddlev1.Graph) error {
	if _, err := p.limits.Append(proto.CloneOf(graph), assumeExisting()); err != nil {
		return err
	}
	return rewriteGraph(graph, true)
}

// assumeExisting returns a function that assigns each path a distinct number. sdktest looks up the real nodes later.
func assumeExisting() func(path string) (dag.ID, error) {
	const first = 1 << 29 // above any node that a graph could also name by its number
	numbers := map[string]dag.ID{}
	return func(path string) (dag.ID, error) {
		numbers[path] = cmp.Or(numbers[path], dag.ID(first+len(numbers)))
		return numbers[path], nil
	}
}

func rewriteGraph(graph *heddlev1.Graph, isAppended bool) error {
	for _, node := range graph.GetNodes() {
		moveArgs(flow.Spec(node))
	}
	return wire.NumberGraph(graph, isAppended)
}

// moveArgs turns arguments that were sent as text into bytes.
func moveArgs(job *heddlev1.JobSpec) {
	if job.GetArgsJson() != "" {
		job.Args = []byte(job.GetArgsJson())
		job.ArgsJson = ""
	}
}
