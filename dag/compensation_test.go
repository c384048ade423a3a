package dag_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/dag"
)

// These tests check the rules for failure branches and additions that the tables of cases cannot express.

// playOn plays further events, in the notation of testdata/flows.txt.
func (p *flowCase) playOn(t *testing.T, events string) {
	t.Helper()
	for event := range strings.FieldsSeq(events) {
		if err := errors.Join(p.play(event), p.sim.Drain(1), p.sim.Check()); err != nil {
			t.Fatalf("at %q: %v", event, err)
		}
	}
}

func TestChainStopsAtAPendingDelay(t *testing.T) {
	for _, c := range []struct{ graph, events string }{
		{"s u<s:f v<u d<v", "s- u+ r:s [s=Q] v+ [s=R,d=Q] s+ [d=K]"},
		{"s u<s:f d<u", "s- u+ r:s [s=R,d=Q] s- [d=R]"},
		{"s U(u v<u d<v)<s:f", "s- u+ r:s [s=Q] v+ [s=R,d=Q] s+ [d=K]"},
		{"s U(u d<u)<s:f", "s- u+ r:s [s=R,d=Q] s+ [d=K]"},
		{"s u<s:f d!<u", "s- u> r:s u+ [s=R,d=Q] s+ [d=R]"},
		{"s u<s:f d<u", "s- u+ d> r:s [s=Q] d+ [s=R]"},
		{"s U(u d<u)<s:f", "s- u+ d> r:s [s=Q] d+ [s=R]"},
	} {
		t.Run(c.graph, func(t *testing.T) {
			p := played(t, c.graph, "")
			p.sim.IsDelayed = func(id dag.ID) bool { return id == p.id("d") }
			p.playOn(t, c.events)
		})
	}
}

// The job h is running, and its handler waits for the node awaited.
func TestStopAwaiting(t *testing.T) {
	for _, c := range []struct{ name, graph, before, awaited, after string }{
		{"its parent", "s h<s:f n<h", "s- h> r:s", "s", "[s=R] s+ h+ [n=R]"},
		{"a continuation of its parent", "s n<s h<s:f", "s- h> r:s", "n", "[s=R]"},
		{"a batch around its parent", "B(s) h<s:f", "s- h> r:s", "B", "[s=R]"},
		{"its parent, from inside a batch", "s U(h v)<s:f", "s- h> r:s", "s", "[s=R] s+ [h=N,v=K] h+ [h=S,wf=S]"},
		{"a sibling that is held back", "s U(h v)<s:f", "s- h> d:s", "v", "[h=N,v=K] h+ [wf=S]"},
		{"its own addition", "s h<s:f", "s- ^h{a} r:s", "a", "[s=R] s+ [a=K] ^h{b} [b=K]"},
		{"its parent, beside a rollback", "s h<s:f u<s:f", "s- h> u> r:s", "s", "[s=Q] u+ [s=R]"},
		{"unrelated work", "s x h<s:f", "s- h> r:s", "x", "[s=Q]"},
		{"another step of its chain", "s U(u h<u v<u)<s:f", "s- u+ h> r:s", "v", "v+ [s=Q]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := played(t, c.graph, c.before)
			event := dag.Event{Kind: dag.StopAwaiting, Node: p.id("h"), Members: []dag.ID{p.id(c.awaited)}}
			if _, err := p.sim.Apply(event); err != nil {
				t.Fatal(err)
			}
			if err := p.sim.Drain(1); err != nil {
				t.Fatal(err)
			}
			p.playOn(t, c.after)
			if p.sim.Node(p.id("h")).Cancelled {
				t.Error("the job was asked to stop")
			}
		})
	}
}

// If the added job waited for the work upstream of one retried node, another retried node would start before it.
func TestAJobThatACleanupAddsFinishesFirst(t *testing.T) {
	played(t, "a s<a h!<1/a:f,s:f", "a- h> r:wf").playOn(t, "^h{c!} h+ [c=R,a=Q] c+ [a=R]")
	played(t, "a s<a:a h!<s:f", "a- s- h> r:wf a>").playOn(t, "^h{c!} h+ [c=R] a+ [s=Q] c+ [s=R]")
}

// This is case 242, in a repair of many jobs.
func TestALargeRepairOrdersTheContinuationOfABatchThatItEnters(t *testing.T) {
	var others, failures strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&others, " j%d", i)
		fmt.Fprintf(&failures, " j%d-", i)
	}
	played(t, "a B(h<a:x m) c<B"+others.String(), "a- h+ m-"+failures.String()).playOn(t, "r:wf a> m+ [c=Q] a+ [c=R]")
}

// Only unfinished jobs count, so the failed ones among the additions neither hide the excess nor cause one.
func TestRepairReportsTooManyAddedJobs(t *testing.T) {
	const failed = 10
	for _, unfinished := range []int{dag.AddedWaiterLimit, dag.AddedWaiterLimit + 1} {
		p := played(t, "a p<a:x", "a- p>")
		first := dag.ID(len(p.sim.Nodes()))
		p.addJobs(t, "p", failed+unfinished)
		for id := range dag.ID(failed) {
			if _, err := p.sim.Apply(dag.Event{Kind: dag.Report, Node: first + id, Outcome: dag.Failed}); err != nil {
				t.Fatal(err)
			}
		}
		decision, err := p.sim.Apply(dag.Event{Kind: dag.Retry, Node: p.id("a")})
		if err != nil {
			t.Fatal(err)
		}
		if isReported := slices.Contains(decision.TooManyAdded, p.id("p")); isReported != (unfinished > dag.AddedWaiterLimit) {
			t.Errorf("with %d unfinished jobs, TooManyAdded is %v", unfinished, decision.TooManyAdded)
		}
		if waiters := p.sim.Node(dag.Root).NumWaiters; int(waiters) != unfinished {
			t.Errorf("%d of %d jobs wait", waiters, unfinished)
		}
	}
}

func TestJobsAddedAfterARepairAlwaysWait(t *testing.T) {
	const added = dag.AddedWaiterLimit + 5
	p := played(t, "a p<a:x", "a- p> r:a")
	p.addJobs(t, "p", added)
	if waiters := p.sim.Node(dag.Root).NumWaiters; waiters != added {
		t.Errorf("%d of %d jobs wait", waiters, added)
	}
}

func TestARetriedAdditionOfAChainFinishesFirst(t *testing.T) {
	p := played(t, "s U(u v<u)<s:f", "s- u+ v>")
	p.ids["restore"] = dag.ID(len(p.sim.Nodes()))
	p.addJobs(t, "v", 1)
	p.playOn(t, "v+ restore- r:wf [s=Q,restore=R] restore+ [s=R]")
}

func (p *flowCase) addJobs(t *testing.T, adder string, count int) {
	t.Helper()
	jobs := make([]dag.Node, count)
	for i := range jobs {
		jobs[i].ID, jobs[i].Batch = dag.ID(len(p.sim.Nodes())+i), p.sim.Node(p.id(adder)).Batch
	}
	if _, err := p.sim.Apply(dag.AddedBy(p.sim.Node(p.id(adder)), false, jobs, nil)); err != nil {
		t.Fatal(err)
	}
}

// A repair must not load the members of a large batch, whatever it has to know about them.
func TestRepairLoadsNoMembersOfALargeBatch(t *testing.T) {
	members := make([]string, 200)
	for i := range members {
		members[i] = fmt.Sprint("m", i)
	}
	for _, graph := range []string{"s B(%s)<s:x", "s B(%s)<s:f", "s B(%s)<s:f n<B", "s O@1(B(%s))<s:x", "s u<s:f B(%s)<u"} {
		p := played(t, fmt.Sprintf(graph, strings.Join(members, " ")), "s-")
		if _, isInChain := p.ids["u"]; isInChain {
			p.playOn(t, "u+")
		}
		p.playOn(t, "m0>")
		p.sim.CascadeLimit = 10
		if err := p.play("r:s"); err != nil {
			t.Fatal(err)
		}
		if loaded := p.sim.LoadedNodes(); loaded > 30 {
			t.Errorf("%s: the retry has loaded %d nodes", graph, loaded)
		}
	}
}
