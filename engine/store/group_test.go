package store

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/campaign/leftout"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// statementTracer appends the names of statements to the list that their context has under the key statementTracer{}.
type statementTracer struct{}

func (statementTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if names, isTraced := ctx.Value(statementTracer{}).(*[]string); isTraced {
		*names = append(*names, strings.Fields(strings.TrimPrefix(data.SQL, "-- name: "))[0])
	}
	return ctx
}

func (s statementTracer) TraceBatchQuery(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchQueryData) {
	s.TraceQueryStart(ctx, conn, pgx.TraceQueryStartData{SQL: data.SQL})
}

func (statementTracer) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

func (statementTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}
func (statementTracer) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

// groupCase is one way to write a group with an item for each of several runs.
type groupCase struct {
	// prepare brings new lone flows into the state that the case needs. It may replace their runs.
	prepare func(flows []*playedFlow) (write func(context.Context) error)
	// written counts rows of one run, and must be 1 afterwards.
	written string
	// without lists statements that the group must not need.
	without []string
}

// inOneCall returns a function for groupCase.prepare that passes an item for each flow to write.
func inOneCall[T any](itemOf func(*playedFlow) T, write func(context.Context, *playedFlow, []T) error) func([]*playedFlow) func(context.Context) error {
	return func(flows []*playedFlow) func(context.Context) error {
		var items []T
		for _, f := range flows {
			items = append(items, itemOf(f))
		}
		return func(ctx context.Context) error { return write(ctx, flows[0], items) }
	}
}

func inOneFlush(itemOf func(*playedFlow) model.Finish) func([]*playedFlow) func(context.Context) error {
	return inOneCall(itemOf, func(ctx context.Context, f *playedFlow, items []model.Finish) error {
		flushed, _, err := f.s.Flush(ctx, f.reign, items)
		if err != nil {
			return err
		}
		return flushed[0].Err
	})
}

func inOneOperation(action heddlev1.Action, jobOf func(*playedFlow) uid.Job) func([]*playedFlow) func(context.Context) error {
	return inOneCall(jobOf, func(ctx context.Context, f *playedFlow, jobs []uid.Job) error {
		op := &model.Operation{ID: newID(), Request: &heddlev1.OperationServiceStartRequest{Action: action}}
		_, err := f.s.Store.Operate(ctx, f.reign, op, &OperationStep{Jobs: jobs})
		return err
	})
}

// replaceRun submits another run in place of the flow, and returns its first node.
func (f *playedFlow) replaceRun(sub model.Submission) uid.Job {
	submitted := submitOne(f.t, f.s, sub)
	f.id, f.lease = sub.ID, submitted.Ready[0]
	return f.lease.Job
}

func openStep(place int32, name string) *heddlev1.Call {
	return &heddlev1.Call{Place: place, Name: name, Type: heddlev1.CallType_CALL_TYPE_STEP}
}

var largeValue = bytes.Repeat([]byte("1"), 2*tables.PayloadThreshold)

func groupsOfRounds() map[string]groupCase {
	awaitsChild := &heddlev1.Awaited{Places: []int32{0}}
	reads := []string{"FlowRows", "CallsInTheWay"}
	const answeredSteps = `SELECT count(*) FROM calls WHERE position('answer' IN body) > 0`
	return map[string]groupCase{
		"strict steps": {written: answeredSteps, without: reads, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			f.store(roundOf(f.t, 0, openStep(0, "a")))
			return f.item(model.EndStored, roundOf(f.t, 1, endedStep(0, "a", "answer"), openStep(1, "b")))
		})},
		"strict successes": {written: answeredSteps, without: reads, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			f.store(roundOf(f.t, 0, openStep(0, "a")))
			return f.item(model.EndSucceeded, roundOf(f.t, 1, endedStep(0, "a", "answer")))
		})},
		"first children": {written: parkedFlows + ` AND batch = 0`, without: []string{"CallsInTheWay"}, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			round := oneChild()
			round.Awaited = awaitsChild
			return f.item(model.EndParked, round)
		})},
		"later children": {written: `SELECT count(*) FROM jobs WHERE node = 3`, without: []string{"CallsInTheWay"}, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			f.store(oneChild())
			round := roundOf(f.t, 1, openStep(1, "second"))
			round.Nodes = []model.CallNodes{{Place: 1, Into: -1, Chunk: model.Chunk{Nodes: []model.NewNode{job("child")}}}}
			return f.item(model.EndStored, round)
		})},
		"finished children": {written: `SELECT count(*) FROM jobs WHERE state = 1 AND node = 1`, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			round := oneChild()
			round.NextRead = &model.NextRead{Session: playedSession}
			f.park(round, awaitsChild)
			return finish(f.due(2), model.EndSucceeded)
		})},
		"received messages": {written: `SELECT count(*) FROM messages WHERE taken_by = 0`, without: []string{"CallsInTheWay"}, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			round := f.receive(1, f.parkAndPost())
			round.Awaited = awaitsSignal
			return f.item(model.EndParked, round)
		})},
		"state, tags and undo functions": {
			written: `SELECT count(*) FROM flows JOIN tags USING (workflow_id, node) WHERE published = '1' AND undos = 2 AND undo_positions = '{0,1}' AND unreached = '{0}'`,
			prepare: inOneFlush(func(f *playedFlow) model.Finish {
				return f.item(model.EndStored, model.Round{
					Published: []byte("1"), Undos: &heddlev1.Undos{Count: 2, Positions: []int32{0, 1}}, Unreached: &heddlev1.Places{Places: []int32{0}},
					Tags: &heddlev1.FlowTags{Tags: []*heddlev1.FlowTag{{Name: "stage", Value: "paid"}}},
				})
			}),
		},
		"cancelled deliveries": {written: `SELECT count(*) FROM outbox WHERE cancelled`, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			round := roundOf(f.t, 0, &heddlev1.Call{Name: "tell", Type: heddlev1.CallType_CALL_TYPE_TELL, Used: true})
			round.Deliveries = []model.Delivery{{Lane: "lane", Body: []byte{}}}
			return f.item(model.EndStored, round)
		})},
		"next runs": {written: `SELECT count(*) FROM flows JOIN unread_failures ON run = workflow_id WHERE continued_by IS NOT NULL`, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			return f.item(model.EndSucceeded, model.Round{ContinueArgs: largeValue, HasUnreadFailure: true})
		})},
		"next laps": {written: `SELECT count(*) FROM flows f JOIN jobs USING (workflow_id, node) WHERE f.args = '1' AND priority = 4`, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			member := job("flow:played")
			member.Job.Flow = true
			f.replaceRun(graphOf([]model.NewNode{member, job("child")}))
			return f.item(model.EndSucceeded, model.Round{ContinueArgs: []byte("1"), ContinueOptions: &model.Job{Priority: 4}})
		})},
	}
}

func groupsOfJobs() map[string]groupCase {
	returnGraph := func(f *playedFlow) model.Finish {
		next := named("next", job("child"))
		next.Job.Opts = options(f.t, &heddlev1.JobOptions{Headers: map[string]string{leftout.KeysHeader: "key"}})
		item := finish(f.lease, model.EndSucceeded)
		item.Then = &model.Chunk{Nodes: []model.NewNode{next, batch("later"), in(-2, job("child"))}, Edges: []dag.Edge{{Parent: -1, Child: -2}}}
		return item
	}
	loneJob := func(f *playedFlow) uid.Job { return f.replaceRun(lone("child")) }
	failedJob := func(f *playedFlow) uid.Job {
		loneJob(f)
		f.flush(finish(f.lease, model.EndFailed))
		return f.lease.Job
	}
	const addedJobs = `SELECT count(*) FROM jobs WHERE name = 'next'`
	return map[string]groupCase{
		"Then of lone jobs": {written: addedJobs, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			loneJob(f)
			return returnGraph(f)
		})},
		"Then in graphs": {written: addedJobs, prepare: inOneFlush(func(f *playedFlow) model.Finish {
			f.replaceRun(graphOf([]model.NewNode{job("child"), job("child")}))
			return returnGraph(f)
		})},
		"cancels":    {written: `SELECT count(*) FROM finished_jobs WHERE outcome = 4`, prepare: inOneOperation(heddlev1.Action_ACTION_CANCEL, loneJob)},
		"retries":    {written: `SELECT count(*) FROM jobs WHERE life = 1`, prepare: inOneOperation(heddlev1.Action_ACTION_RETRY, failedJob)},
		"dismissals": {written: endOfFlow, prepare: inOneOperation(heddlev1.Action_ACTION_DISMISS, failedJob)},
	}
}

func groupsOfEvents() map[string]groupCase {
	return map[string]groupCase{
		"posts": {written: `SELECT count(*) FROM jobs WHERE state = 1`, prepare: inOneCall(func(f *playedFlow) model.Post {
			f.park(f.receive(0, 0), awaitsSignal)
			return model.Post{To: uid.Job{Workflow: f.id}, Signal: "s", ID: "first"}
		}, func(ctx context.Context, f *playedFlow, posts []model.Post) error {
			_, _, err := f.s.Post(ctx, f.reign, posts)
			if state := f.takeReadAhead(f.reign.Epoch, playedSession, f.due(1).Turn); len(state.GetMail()) != 1 {
				f.t.Errorf("the lease gets the state %v, want one with the message", state)
			}
			return err
		})},
		"signals": {written: `SELECT count(*) FROM payloads JOIN audit USING (workflow_id, node) WHERE author = 'sender'`, prepare: inOneCall(func(f *playedFlow) FirstSignal {
			wait := waitNode(model.Target{})
			wait.Job.Kind, wait.Job.Target, wait.Job.Args = model.KindSignal, nil, []byte(`"s"`)
			return FirstSignal{Job: f.replaceRun(graphOf([]model.NewNode{wait})), By: "sender", Value: largeValue}
		}, func(ctx context.Context, f *playedFlow, signals []FirstSignal) error {
			_, _, err := f.s.FirstSignals(ctx, f.reign, signals)
			return err
		})},
		"waits for failed runs": {written: `SELECT count(*) FROM finished_jobs WHERE error IS NOT NULL`, prepare: inOneCall(func(f *playedFlow) uid.Job {
			f.replaceRun(lone("child"))
			f.flush(finish(f.lease, model.EndFailed))
			return f.replaceRun(graphOf([]model.NewNode{waitNode(wholeRun(f.id))}))
		}, func(ctx context.Context, f *playedFlow, waits []uid.Job) error {
			_, _, err := f.s.DeliverEnds(ctx, f.reign, waits)
			return err
		})},
	}
}

// No statement of a group may run once for each item.
func TestGroupsShareTheirStatements(t *testing.T) {
	t.Parallel()
	s := openTracedStore(t)
	reign := newReign(t, s)
	for _, cases := range []map[string]groupCase{groupsOfRounds(), groupsOfJobs(), groupsOfEvents()} {
		for name, c := range cases {
			t.Run(name, func(t *testing.T) {
				flows := make([]*playedFlow, 2*maxHopItems)
				for i := range flows {
					flows[i] = playFlow(t, s, reign)
				}
				write := c.prepare(flows)
				var statements []string
				if err := write(context.WithValue(t.Context(), statementTracer{}, &statements)); err != nil {
					t.Fatal(err)
				}
				for _, f := range flows {
					f.has(c.written, 1)
				}
				c.checkStatements(t, statements)
			})
		}
	}
}

func (c groupCase) checkStatements(t *testing.T, statements []string) {
	t.Helper()
	const maxCalls = 3 // the rules may ask for more nodes several times
	calls := map[string]int{}
	for _, name := range statements {
		calls[name]++
		if calls[name] > maxCalls || slices.Contains(c.without, name) {
			t.Fatalf("%s runs too often in %v", name, statements)
		}
	}
	if calls["Fence"] != 1 {
		t.Errorf("want one transaction, got %v", statements)
	}
}
