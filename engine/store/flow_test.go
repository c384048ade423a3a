package store

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// playedFlow is a flow that was submitted alone, and whose rounds a test plays.
type playedFlow struct {
	t     *testing.T
	s     *opened
	reign model.Reign
	id    uid.Workflow
	// lease is the row under which the round runs, as it was at the grant.
	lease dispatch.Row
}

func playFlow(t *testing.T, s *opened, reign model.Reign) *playedFlow {
	sub := lone("flow:played")
	sub.Nodes[0].Job.Flow = true
	submitOne(t, s, sub)
	f := &playedFlow{t: t, s: s, reign: reign, id: sub.ID}
	f.lease = f.due(1)
	return f
}

// due returns the row of a node, which must be ready to run.
func (f *playedFlow) due(node int32) dispatch.Row {
	f.t.Helper()
	for _, row := range readyOf(f.t, f.s, f.id) {
		if row.Job.Node == node {
			return row
		}
	}
	f.t.Fatalf("node %d is not due", node)
	return dispatch.Row{}
}

func (f *playedFlow) count(sql string) int64 {
	f.t.Helper()
	return queryInt(f.t, f.s, sql+` AND workflow_id = $1`, f.id)
}

func (f *playedFlow) has(sql string, want int64) {
	f.t.Helper()
	if got := f.count(sql); got != want {
		f.t.Errorf("%s: %d, want %d", sql, got, want)
	}
}

func (f *playedFlow) item(ending model.Ending, r model.Round) model.Finish {
	item := finish(f.lease, ending)
	item.Round, item.WillRetry = &r, ending != model.EndSucceeded
	return item
}

func (f *playedFlow) flush(items ...model.Finish) model.Flushed {
	f.t.Helper()
	answers, _, err := f.s.Flush(f.t.Context(), f.reign, items)
	if err != nil || answers[0].Err != nil {
		f.t.Fatalf("flush: %+v, %v", answers, err)
	}
	return answers[0]
}

func (f *playedFlow) store(r model.Round) *model.StoredRound {
	f.t.Helper()
	return f.flush(f.item(model.EndStored, r)).Round
}

func (f *playedFlow) park(r model.Round, a *heddlev1.Awaited) model.Flushed {
	f.t.Helper()
	r.Awaited = a
	return f.flush(f.item(model.EndParked, r))
}

func (f *playedFlow) cancel(node dag.ID, force bool, leased ...int32) {
	f.t.Helper()
	if _, err := f.s.Cancel(f.t.Context(), f.reign, f.id, node, force, leasesOf(leased...)); err != nil {
		f.t.Fatal(err)
	}
}

func (f *playedFlow) post(signal, id string) {
	f.t.Helper()
	out, _, err := f.s.Post(f.t.Context(), f.reign, []model.Post{{To: uid.Job{Workflow: f.id}, Signal: signal, ID: id}})
	if err != nil || !out[0].Stored {
		f.t.Fatalf("post: %+v, %v", out, err)
	}
}

// oneCall is a round with a first call that has no node, and oneChild one that starts node 2.
func oneCall() model.Round {
	step, _ := model.NewCall(&heddlev1.Call{Name: "step", Type: heddlev1.CallType_CALL_TYPE_STEP})
	return model.Round{Calls: []model.Call{step}}
}

func oneChild() model.Round {
	r := oneCall()
	r.Nodes = []model.CallNodes{{Into: -1, Chunk: model.Chunk{Nodes: []model.NewNode{named("child", job("child"))}}}}
	return r
}

const (
	parkedFlows = `SELECT count(*) FROM jobs WHERE flags & 8192 <> 0`
	storedCalls = `SELECT count(*) FROM calls WHERE true`
	endOfFlow   = `SELECT coalesce(max(outcome), 0) FROM finished_jobs WHERE node = 1`
)

// What happens between the read of a round and its write is seen under the lock.
func TestRoundsMeetOtherEvents(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	child, mail := &heddlev1.Awaited{Nodes: []int32{2}}, &heddlev1.Awaited{Signals: []string{"s"}}
	second := model.Round{Writes: 1}
	for name, play := range map[string]func(t *testing.T, f *playedFlow){
		"the child ends after the report": func(_ *testing.T, f *playedFlow) {
			f.park(oneChild(), &heddlev1.Awaited{Places: []int32{0}})
			f.has(parkedFlows, 1)
			f.flush(finish(f.due(2), model.EndSucceeded))
			f.due(1)
		},
		"the child ends before the report": func(_ *testing.T, f *playedFlow) {
			f.store(oneChild())
			f.flush(finish(f.due(2), model.EndSucceeded))
			f.park(second, child)
			f.due(1)
		},
		"the child ends in the flush of the report": func(_ *testing.T, f *playedFlow) {
			f.store(oneChild())
			f.flush(f.item(model.EndParked, model.Round{Writes: 1, Awaited: child}), finish(f.due(2), model.EndSucceeded))
			f.due(1)
			f.has(`SELECT coalesce(members, 0) FROM jobs WHERE node = 1`, 0)
		},
		"the child is cancelled before the report": func(_ *testing.T, f *playedFlow) {
			f.store(oneChild())
			f.cancel(2, false, 1)
			f.park(second, child)
			f.due(1)
		},
		"the flow is cancelled before the report that brings the child": func(_ *testing.T, f *playedFlow) {
			f.cancel(dag.Root, false, 1)
			f.park(oneChild(), &heddlev1.Awaited{Places: []int32{0}})
			f.due(1)
			f.has(`SELECT outcome FROM finished_jobs WHERE node = 2`, int64(dag.Cancelled))
		},
		"the flow is cancelled before the report of a wait": func(_ *testing.T, f *playedFlow) {
			f.cancel(dag.Root, false, 1)
			f.park(oneCall(), mail)
			f.due(1)
		},
		"the flow is cancelled after the report, but before its lease is gone": func(_ *testing.T, f *playedFlow) {
			f.park(oneCall(), mail)
			f.cancel(dag.Root, false, 1)
			f.due(1)
		},
		"the same with force": func(_ *testing.T, f *playedFlow) {
			f.park(oneCall(), mail)
			f.cancel(dag.Root, true, 1)
			f.has(endOfFlow, int64(dag.Cancelled))
		},
		"a round that force has cancelled does not go on": func(t *testing.T, f *playedFlow) {
			f.cancel(dag.Root, true, 1)
			r := oneCall()
			r.Stopping = true
			if !f.store(r).MustStop {
				t.Error("the round may run its undo functions")
			}
			r.Writes, r.Published = 1, []byte(`1`) // more than a step
			if !f.store(r).MustStop {
				t.Error("the round may go on after a larger write")
			}
			f.has(storedCalls, 1)
			f.flush(again(f.lease, model.EndParked))
			f.has(endOfFlow, int64(dag.Cancelled))
		},
		"a message comes before its wait": func(_ *testing.T, f *playedFlow) {
			f.post("s", "1")
			f.park(oneCall(), mail)
			f.due(1)
		},
		"a stray message wakes": func(_ *testing.T, f *playedFlow) {
			f.park(oneCall(), mail)
			f.post("other", "1")
			f.due(1)
		},
		"soon after such a wake, only the awaited signal wakes at once": func(_ *testing.T, f *playedFlow) {
			f.post("other", "1")
			f.park(oneCall(), mail)
			f.s.strayWakes[uid.Job{Workflow: f.id, Node: 1}] = time.Now().Add(time.Hour)
			f.post("ss", "2")
			f.has(parkedFlows+` AND expires_at IS NOT NULL`, 1)
			f.post("s", "3")
			f.due(1)
		},
		"a message that the report takes does not wake": func(_ *testing.T, f *playedFlow) {
			f.post("s", "1")
			r := oneCall()
			r.Calls[0].Message = f.count(`SELECT number FROM messages WHERE true`)
			f.park(r, mail)
			f.has(parkedFlows, 1)
			f.has(`SELECT count(*) FROM messages WHERE taken_by = 0`, 1)
		},
		"two rounds under one turn add the same call": func(t *testing.T, f *playedFlow) {
			if f.store(oneChild()).MustStop || !f.store(oneChild()).MustStop {
				t.Error("the second write was not the outdated one")
			}
			f.park(oneChild(), &heddlev1.Awaited{Places: []int32{0}})
			f.due(1)
			f.has(`SELECT count(*) FROM jobs WHERE name = 'child'`, 1)
		},
		"an outdated round does not end the flow": func(_ *testing.T, f *playedFlow) {
			f.store(oneCall())
			f.flush(f.item(model.EndSucceeded, model.Round{}))
			f.due(1)
		},
		"an outdated report with the answer of a step cuts the flow off": func(t *testing.T, f *playedFlow) {
			f.store(oneCall())
			f.park(roundOf(t, 0, endedStep(1, "pay", "1")), mail)
			f.due(1)
			f.has(`SELECT count(*) FROM jobs WHERE flags < 0`, 1) // FlagCutOff is the sign bit
		},
		"a stored report with the answer of a step does not": func(t *testing.T, f *playedFlow) {
			f.park(roundOf(t, 0, endedStep(0, "pay", "1")), mail)
			f.has(parkedFlows, 1)
			f.has(`SELECT count(*) FROM jobs WHERE flags < 0`, 0)
		},
		"a report is sent twice": func(t *testing.T, f *playedFlow) {
			f.park(oneChild(), &heddlev1.Awaited{Places: []int32{0}})
			if !f.park(oneChild(), &heddlev1.Awaited{Places: []int32{0}}).Stale {
				t.Error("the repeat is not stale")
			}
			f.has(`SELECT count(*) FROM jobs WHERE name = 'child'`, 1)
			f.has(parkedFlows, 1)
		},
		"an attempt fails after its round has made the flow a graph": func(t *testing.T, f *playedFlow) {
			f.store(oneChild())
			f.flush(again(f.lease, model.EndLost))
			if row := f.due(1); row.Turn != f.lease.Turn+1 {
				t.Errorf("turn %d after %d", row.Turn, f.lease.Turn)
			}
		},
		"a worker without a name is lost": func(t *testing.T, f *playedFlow) {
			f.store(oneCall())
			lost := again(f.lease, model.EndLost)
			lost.Worker = ""
			if f.flush(lost).Stale {
				t.Error("the loss was not recorded")
			}
		},
		"a success waits for the child": func(_ *testing.T, f *playedFlow) {
			f.flush(f.item(model.EndSucceeded, oneChild()))
			f.has(parkedFlows, 1)
			f.flush(finish(f.due(2), model.EndFailed))
			f.lease = f.due(1)
			f.flush(f.item(model.EndSucceeded, second))
			f.has(endOfFlow, int64(dag.Succeeded))
		},
		"a cancel of many jobs lets the flow undo its work": func(t *testing.T, f *playedFlow) {
			f.park(oneChild(), &heddlev1.Awaited{Places: []int32{0}})
			op := &model.Operation{ID: newID(), Request: &heddlev1.OperationServiceStartRequest{Action: heddlev1.Action_ACTION_CANCEL}}
			if _, err := s.Store.Operate(t.Context(), reign, op, &OperationStep{Jobs: []uid.Job{f.lease.Job, f.due(2).Job}}); err != nil {
				t.Fatal(err)
			}
			if f.due(1).Flags&tables.FlagStopping == 0 {
				t.Error("the flow is not stopping")
			}
		},
		"a cancel comes before Again": func(_ *testing.T, f *playedFlow) {
			f.cancel(dag.Root, false, 1)
			f.flush(f.item(model.EndSucceeded, model.Round{ContinueArgs: []byte(`1`)}))
			f.due(1)
			f.has(`SELECT count(*) FROM flows WHERE continued_by IS NOT NULL`, 0)
		},
		"a cancel ends one delay between attempts, not all": func(t *testing.T, f *playedFlow) {
			fail := func() {
				item := again(f.lease, model.EndFailed)
				item.Delay = time.Hour
				f.flush(item)
			}
			f.store(oneCall())
			f.cancel(dag.Root, false, 1)
			fail()
			f.lease = f.due(1)
			if f.lease.Flags&tables.FlagStopping == 0 {
				t.Fatal("the flow is not stopping")
			}
			fail()
			f.has(`SELECT count(*) FROM jobs WHERE run_at > now()`, 1)
		},
	} {
		t.Run(name, func(t *testing.T) { play(t, playFlow(t, s, reign)) })
	}
}

// Ends that need no read share a transaction with steps. One of them that is outdated holds back no other.
func TestPlainRoundsTogether(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	var flows [4]*playedFlow
	for i := range flows {
		flows[i] = playFlow(t, s, reign)
	}
	ends, outdated, steps, stopping := flows[0], flows[1], flows[2], flows[3]
	ends.store(oneCall())
	outdated.store(oneCall())
	stopping.cancel(dag.Root, false, 1)
	answers, eff, err := s.Flush(t.Context(), reign, []model.Finish{
		ends.item(model.EndSucceeded, model.Round{Writes: 1}), outdated.item(model.EndSucceeded, model.Round{}),
		steps.item(model.EndStored, oneCall()), stopping.item(model.EndSucceeded, model.Round{}),
	})
	if err != nil || slices.ContainsFunc(answers, func(a model.Flushed) bool { return a.Stale || a.Err != nil }) || len(eff.Ended) != 2 {
		t.Fatalf("%+v, %d ends, %v", answers, len(eff.Ended), err)
	}
	ends.has(endOfFlow, int64(dag.Succeeded))
	stopping.has(endOfFlow, int64(dag.Succeeded))
	outdated.due(1)
	steps.has(storedCalls, 1)
}

// Retention removes all that a flow has stored, whether it drops the whole day or an open flow keeps that.
func TestRetainOfFlows(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	const stored = `SELECT (SELECT count(*) FROM calls WHERE workflow_id = $1) + (SELECT count(*) FROM flows WHERE workflow_id = $1) + (SELECT count(*) FROM messages WHERE workflow_id = $1)`
	left := map[uid.Workflow]int64{}
	for _, c := range []struct {
		days  int
		ended bool
		left  int64
	}{{7, true, 0}, {5, true, 0}, {5, false, 3}, {1, true, 3}} {
		f, r := playFlow(t, s, reign), oneCall()
		r.Published = []byte(`1`)
		f.store(r)
		f.post("s", "1")
		if c.ended {
			f.flush(f.item(model.EndSucceeded, model.Round{Writes: 1}))
		}
		old := age(t, s, f.id, c.days)
		for _, table := range []string{"calls", "flows", "messages"} {
			exec(t, s, `UPDATE `+table+` SET workflow_id = $2 WHERE workflow_id = $1`, f.id, old)
		}
		left[old] = c.left
	}
	if _, err := s.Retain(t.Context(), 3*24*time.Hour); err != nil {
		t.Fatal(err)
	}
	for id, want := range left {
		if got := queryInt(t, s, stored, id); got != want {
			t.Errorf("the flow of %v has %d rows, want %d", uid.Time(id), got, want)
		}
	}
}

func TestARerunDoesNotReviveAContinuedRun(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	f := playFlow(t, s, newReign(t, s))
	f.flush(f.item(model.EndSucceeded, model.Round{ContinueArgs: []byte("1")}))
	if _, _, err := s.Rerun(t.Context(), f.reign, f.id, model.Rerun{Nodes: []dag.ID{dag.Root}}, nil); !errors.Is(err, model.ErrRefused) {
		t.Errorf("got %v, want a refusal", err)
	}
	f.has(endOfFlow, int64(dag.Succeeded))
}
