package history

import (
	"fmt"

	heddle "github.com/heddle-io/heddle/sdk"
)

// jobArgs tells a handler which run and spec it belongs to.
type jobArgs struct {
	Seed uint64
	Name string
	// Adder is the number of the node that added the job, or 0.
	Adder int
}

var (
	manyAttempts = heddle.JobOptions{Retry: &heddle.Retry{Attempts: 100, Backoff: heddle.Fixed, Initial: shortTimer}}

	jobKind   = heddle.NewKind[jobArgs, int]("history.job", manyAttempts)
	childKind = heddle.NewKind[jobArgs, int]("history.child", manyAttempts)
	flowKind  = heddle.NewFlowKind[jobArgs, int]("history.flow")
	signal    = heddle.NewSignal[int]("history.signal")
)

// sdkNode is what the SDK's jobs and batches have in common.
type sdkNode[T any] interface {
	After(parents ...heddle.Parent) T
	AfterAtLeast(k int, parents ...heddle.Parent) T
	Cleanup() T
	HoldOnFailure() T
	On(outcomes heddle.Outcome) heddle.Condition
}

type builder struct {
	seed uint64
	// adder is the number of the job that adds the nodes, or 0.
	adder      int
	conditions map[*spec]func(heddle.Outcome) heddle.Condition
}

func newBuilder(seed uint64, adder int) builder {
	return builder{seed, adder, map[*spec]func(heddle.Outcome) heddle.Condition{}}
}

func buildWorkflow(seed uint64, root *spec) *heddle.Workflow {
	wf := heddle.NewWorkflow(fmt.Sprint("seed ", seed), heddle.WorkflowOptions{Tolerance: heddle.Count(root.tolerance)})
	newBuilder(seed, 0).addNodes(&wf.Group, root.members)
	return wf
}

func (b builder) addNodes(group *heddle.Group, specs []*spec) {
	for _, s := range specs {
		args, options := jobArgs{Seed: b.seed, Name: s.name, Adder: b.adder}, heddle.JobOptions{Name: s.name}
		switch s.typ {
		case typeBatch:
			inner := group.Batch(s.name, heddle.BatchOptions{Tolerance: heddle.Count(s.tolerance), Concurrency: s.concurrency, FailFast: s.failFast})
			configure(b, s, inner)
			b.addNodes(&inner.Group, s.members)
		case typeSleep:
			configure(b, s, group.Sleep(s.timer, options))
		case typeSignal:
			configure(b, s, group.Add(signal.Wait(0, options)))
		case typeApproval:
			configure(b, s, group.Add(heddle.Approval{Title: "Continue?"}.Wait(0, options)))
		case typeFlow:
			configure(b, s, group.Add(flowKind.Job(args, options)))
		case typeJob:
			options.Delay = s.timer
			if s.producer {
				group.AddFrom(jobKind.Job(args, options))
			} else {
				configure(b, s, group.Add(jobKind.Job(args, options)))
			}
		}
	}
}

func configure[T sdkNode[T]](b builder, s *spec, n T) {
	b.conditions[s] = n.On
	var parents []heddle.Parent
	for _, e := range s.edges {
		parents = append(parents, b.conditions[e.parent](e.on))
	}
	if s.quorum < len(parents) {
		n.AfterAtLeast(s.quorum, parents...)
	} else if len(parents) > 0 {
		n.After(parents...)
	}
	if s.cleanup {
		n.Cleanup()
	}
	if s.hold {
		n.HoldOnFailure()
	}
}
