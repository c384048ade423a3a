package sdk

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/campaign/series"
	heddle "github.com/heddle-io/heddle/sdk"
)

// origin is one way in which a run comes to exist. The tests of restores and erasures play each of them.
type origin struct {
	name string
	// creators are the functions of the engine that create such a run.
	creators []string
	// submit starts the work for an order. It is nil if the run belongs to no customer.
	submit func(p *place, o customerOrder)
	// keepsKey is true if the run has the same idempotency keys when a restore makes it start again.
	keepsKey bool
	// followers counts the runs that have neither the customer's tag nor their tenant, and so are only named by a cancel.
	followers int
}

var origins = []origin{
	{name: "a submitted workflow", creators: []string{"store.submitOnce", "store.submitStream"}, keepsKey: true, submit: func(p *place, o customerOrder) {
		wf := heddle.NewWorkflow("welcome", heddle.WorkflowOptions{Tags: []string{o.Customer}})
		wf.Batch("mails").Add(orderEffect.Job(o, heddle.JobOptions{Queue: o.Queue, Tenant: o.Customer, Delay: o.delay()}))
		p.submit(wf)
	}},
	// The ready-made worker submits these, but any client may. After a restore, its next reading gives the run another id.
	{name: rowOrigin, keepsKey: true, submit: submitRow},
	{name: "Again", creators: []string{"store.continueAsNewRun"}, keepsKey: true, submit: submitOrderFlow},
	{name: "Detach", creators: []string{"store.Detach"}, keepsKey: true, followers: 1, submit: submitOrderFlow},
	{name: "Detach after Again, from a detached flow", keepsKey: true, followers: 2, submit: submitOrderFlow},
	{name: "TellOrStart", creators: []string{"store.Start"}, followers: 1, submit: submitOrderFlow},
	{name: "a message that is left over", creators: []string{"store.startRunForMessage"}, followers: 1, submit: func(p *place, o customerOrder) {
		p.submit(orderHolder.Job(o, o.options(), heddle.JobOptions{Unique: o.key()}))
		submitOrderFlow(p, o)
	}},
	{name: "a successor", creators: []string{"unique.attach", "store.cancelQueuedOnce"}, followers: 1, submit: func(p *place, o customerOrder) {
		p.submit(orderTurn.Job(o, o.options(), heddle.JobOptions{Unique: o.key()}))
	}},
	{name: "SubmitAfter", keepsKey: true, followers: 1, submit: func(p *place, o customerOrder) {
		first := p.submit(orderFlow.Job(o, o.options()))
		must(p.c.SubmitAfter(p.ctx, orderEffect.Job(o, heddle.JobOptions{Delay: o.delay()}), first.ID()))
	}},
	{name: "a schedule's time", creators: []string{"schedule.createRuns"}, keepsKey: true},
	{name: "a trigger", creators: []string{"schedule.Trigger"}},
	// The job for a problem is not played. It does no work of a user, and the table of problems keeps it from being repeated.
	{name: "a problem", creators: []string{"problems.submit"}},
}

// Whoever adds a way to create runs has to say above what becomes of them in a restore and in an erasure.
func TestEveryCreatorOfRunsHasAnOrigin(t *testing.T) {
	t.Parallel()
	// These are the ends of the calls that plan a new run. The other two functions only pass their callers' runs on.
	plansRun := []string{".planSubmission", ".NewGraphPlanner", ".CreateWithin", "nextRuns.add", "setNext"}
	known := map[string]bool{"store.CreateWithin": true, "store.planGraph": true}
	for _, o := range origins {
		for _, creator := range o.creators {
			known[creator] = true
		}
	}
	found := map[string]bool{}
	files := token.NewFileSet()
	err := filepath.WalkDir("../../engine", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "node_modules":
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, declaration := range file.Decls {
			function, isFunction := declaration.(*ast.FuncDecl)
			if isFunction && callsAny(function, plansRun) {
				found[file.Name.Name+"."+function.Name.Name] = true
			}
		}
		return nil
	})
	if err != nil || !maps.Equal(found, known) {
		t.Errorf("runs are created by\n%v, but the origins name\n%v; %v", slices.Sorted(maps.Keys(found)), slices.Sorted(maps.Keys(known)), err)
	}
}

// callsAny reports whether a function calls something whose name has one of these ends.
func callsAny(function *ast.FuncDecl, ends []string) (calls bool) {
	ast.Inspect(function, func(node ast.Node) bool {
		if call, isCall := node.(*ast.CallExpr); isCall {
			called := types.ExprString(call.Fun)
			calls = calls || slices.ContainsFunc(ends, func(end string) bool { return strings.HasSuffix(called, end) })
		}
		return !calls
	})
	return calls
}

// customerOrder is the work of one customer that leads to one effect, by way of one origin.
type customerOrder struct {
	Customer, Origin string
	Queue            string // of the runs that the test submits
	Tomorrow         bool   // the effect is due in a day
	Stage            int    // how many runs have come before
}

func (o customerOrder) effect() string { return o.Customer + ": " + o.Origin }
func (o customerOrder) key() string    { return o.effect() }

func (o customerOrder) next() customerOrder {
	o.Stage++
	return o
}

func (o customerOrder) delay() time.Duration {
	if o.Tomorrow {
		return 24 * time.Hour
	}
	return 0
}

func (o customerOrder) options() heddle.JobOptions {
	return heddle.JobOptions{Queue: o.Queue, Tags: []string{o.Customer}, Tenant: o.Customer}
}

var (
	orderFlow   = heddle.NewFlowKind[customerOrder, heddle.None]("order.flow")
	orderHolder = heddle.NewFlowKind[customerOrder, heddle.None]("order.holder")
	orderTurn   = heddle.NewKind[customerOrder, heddle.None]("order.turn")
	orderEffect = heddle.NewKind[customerOrder, heddle.None]("order.effect")
	orderTimed  = heddle.NewKind[string, heddle.None]("order.timed")
	orderPlaced = heddle.NewSignal[customerOrder]("order.placed")
	orderLeave  = heddle.NewSignal[heddle.None]("order.leave")
)

const rowOrigin = "a row of a series"

func submitRow(p *place, o customerOrder) {
	key := series.Key("welcome", series.Row("welcome", o.Customer))
	wf := heddle.NewWorkflow("welcome", heddle.WorkflowOptions{Tags: []string{o.Customer}, Unique: key, UniqueFor: heddle.Forever})
	wf.Batch("hello").Add(orderEffect.Job(o, heddle.JobOptions{Name: "mail", Queue: o.Queue, Tenant: o.Customer, Delay: o.delay()}))
	p.submit(wf)
}

func submitOrderFlow(p *place, o customerOrder) { p.submit(orderFlow.Job(o, o.options())) }

// submitOrders submits an order for each origin that a customer can have, and returns how many those are.
func submitOrders(p *place, o customerOrder) (orders int) {
	for _, way := range origins {
		if way.submit != nil {
			o.Origin = way.name
			way.submit(p, o)
			orders++
		}
	}
	return orders
}

// effectLedger is the provider: it notes the idempotency key of each effect.
type effectLedger struct {
	mu   sync.Mutex
	keys map[string]string
}

func (l *effectLedger) note(ctx context.Context, effect string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.keys == nil {
		l.keys = map[string]string{}
	}
	l.keys[effect] = heddle.IdempotencyKey(ctx)
	return nil
}

// with returns the keys of the effects whose names begin with a prefix.
func (l *effectLedger) with(prefix string) map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	keys := maps.Clone(l.keys)
	maps.DeleteFunc(keys, func(effect, _ string) bool { return !strings.HasPrefix(effect, prefix) })
	return keys
}

// effectStep makes the effect of an order in a flow.
func (l *effectLedger) effectStep(f *heddle.Flow, o customerOrder) error {
	f.Sleep("until it is due", o.delay())
	return heddle.DoStep(f, "effect", func(ctx context.Context) error { return l.note(ctx, o.effect()) })
}

// register adds the handlers of all orders. c submits the successors.
func (l *effectLedger) register(w heddle.Registry, c *heddle.Client) {
	orderEffect.Do(w, func(ctx context.Context, o customerOrder) error { return l.note(ctx, o.effect()) })
	orderTimed.Do(w, func(ctx context.Context, part string) error {
		at, _ := heddle.FireTime(ctx)
		return l.note(ctx, fmt.Sprint("time ", at.UnixMicro(), " ", part))
	})
	orderTurn.Do(w, func(ctx context.Context, o customerOrder) error {
		if o.Stage > 0 {
			return l.note(ctx, o.effect())
		}
		_, err := c.Submit(ctx, orderTurn.Job(o.next(), heddle.JobOptions{Unique: o.key(), Delay: o.delay()}))
		return err
	})
	orderHolder.Do(w, func(f *heddle.Flow, o customerOrder) error {
		if o.Stage == 0 {
			orderLeave.Receive(f)
			return nil
		}
		return l.effectStep(f, orderPlaced.Receive(f))
	})
	orderFlow.Do(w, l.runOrderFlow)
}

func (l *effectLedger) runOrderFlow(f *heddle.Flow, o customerOrder) (err error) {
	switch stage := fmt.Sprint(o.Origin, " ", o.Stage); stage {
	case "Again 0", "Detach after Again, from a detached flow 0", "Detach after Again, from a detached flow 2":
		return orderFlow.Again(o.next())
	case "Again 1":
		return l.effectStep(f, o)
	case "Detach after Again, from a detached flow 1":
		_, err = orderFlow.Detach(f, o.next())
	case "Detach 0", "Detach after Again, from a detached flow 3":
		_, err = orderEffect.Detach(f, o, heddle.JobOptions{Delay: o.delay()})
	case "TellOrStart 0", "a message that is left over 0":
		_, err = orderPlaced.TellOrStart(f, orderHolder.Job(o.next(), heddle.JobOptions{Unique: o.key()}), o).Get()
		if o.Origin != "TellOrStart" { // the run that holds the key ends without reading that message
			_, leaveErr := orderLeave.Tell(f, o.key(), heddle.None{}).Get()
			err = errors.Join(err, leaveErr)
		}
	}
	return err
}
