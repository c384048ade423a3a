package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// longFlow is a workload that consists of one flow with many calls.
type longFlow struct {
	// run runs the flow, and checks its results.
	run func(context.Context, longCaller, longFlow, *meter) error
	// count is how many children, messages or turns are measured.
	count int
	// earlierCalls is how many calls a counter makes before the measurement begins.
	earlierCalls int
	// openChild says that the first of those is a child that stays open.
	openChild bool
	// baseline names the same workload with few earlier calls.
	baseline string
}

var longFlows = map[string]longFlow{
	"row100":        {run: runRow, count: 100},
	"row1500":       {run: runRow, count: 1500},
	"replies100":    {run: runCounter, count: 100},
	"replies1500":   {run: runCounter, count: 1500},
	"wide1000":      {run: runWide, count: 1000},
	"agent200":      {run: runAgent, count: 200},
	"call100":       {run: runCounter, count: 100, earlierCalls: 100},
	"call9000":      {run: runCounter, count: 100, earlierCalls: 9000, baseline: "call100"},
	"call100-open":  {run: runCounter, count: 100, earlierCalls: 100, openChild: true},
	"call9000-open": {run: runCounter, count: 100, earlierCalls: 9000, openChild: true, baseline: "call100-open"},
}

// longCaller is a peer that runs long flows, with the handlers in this process.
type longCaller interface {
	open(ctx context.Context, dsn string, o options) error
	close()
	enginePids() []int
	// row runs children one after the other. Each adds 1 to the result of the one before.
	row(ctx context.Context, children int) (int, error)
	// wide runs children side by side, and returns the sum of their results. Child i returns i+1.
	wide(ctx context.Context, children int) (int, error)
	// agent runs askModel as a step and then a child, in each turn. It returns the last child's result.
	agent(ctx context.Context, turns int) (int, error)
	startCounter(ctx context.Context, plan counterPlan) (counter, error)
}

var longCallers = map[string]func() longCaller{
	"heddle":                   func() longCaller { return &heddleCaller{heddleSystem: heddleSystem{nodes: 1}} },
	"heddle-discover":          func() longCaller { return &heddleCaller{heddleSystem: heddleSystem{nodes: 1, discover: true}} },
	"heddle-embedded":          func() longCaller { return &heddleCaller{embedded: true} },
	"heddle-resident":          func() longCaller { return &heddleCaller{heddleSystem: heddleSystem{nodes: 1}, resident: true} },
	"heddle-embedded-resident": func() longCaller { return &heddleCaller{embedded: true, resident: true} },
	"temporal":                 func() longCaller { return newTemporal(temporalSetup{tuned: true}) },
	"temporal-disk":            func() longCaller { return newTemporal(temporalSetup{tuned: true, onDisk: true}) },
	"temporal-default":         func() longCaller { return newTemporal(temporalSetup{}) },
}

// temporalSetup is what the variants of Temporal differ in.
type temporalSetup struct {
	tuned bool
	// onDisk makes SQLite sync each commit to a file. Otherwise the database is in memory.
	onDisk bool
}

func isTemporal(peer string) bool { return strings.HasPrefix(peer, "temporal") }

// counterPlan lists the calls of a counter, in their order. Each step and each child adds 1 to
// the total, except the open child.
type counterPlan struct {
	OpenChild                 bool
	Steps, Children, Messages int
}

// counter is a running flow that adds each message to its total.
type counter interface {
	// add posts a message and returns the reply, which is the new total.
	add(ctx context.Context, amount int) (int, error)
	// result waits for the end of the flow, and returns the total.
	result(ctx context.Context) (int, error)
}

// long measures a flow, after short ones of the same sort have warmed up the peer.
func long(ctx context.Context, pg *postgres, c longCaller, flow longFlow, o options, r *Result) error {
	small := longFlow{count: 10}
	for range 5 {
		if err := flow.run(ctx, c, small, &meter{pg: pg, result: &Result{}}); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
	}
	all := processes{postgres: o.postgres, engines: c.enginePids(), worker: os.Getpid()}
	return flow.run(ctx, c, flow, &meter{pg: pg, processes: all, options: o, result: r})
}

func runRow(ctx context.Context, c longCaller, flow longFlow, m *meter) error {
	return m.measure(ctx, flow.count, func() error {
		got, err := c.row(ctx, flow.count)
		return checkResult(got, flow.count, err)
	})
}

func runWide(ctx context.Context, c longCaller, flow longFlow, m *meter) error {
	return m.measure(ctx, flow.count, func() error {
		got, err := c.wide(ctx, flow.count)
		return checkResult(got, flow.count*(flow.count+1)/2, err)
	})
}

func runAgent(ctx context.Context, c longCaller, flow longFlow, m *meter) error {
	want := 0
	for range flow.count {
		want = checksum(askModel(want)) + 1
	}
	return m.measure(ctx, flow.count, func() error {
		got, err := c.agent(ctx, flow.count)
		return checkResult(got, want, err)
	})
}

// askModel returns an agent's next state, which depends on the result of its last tool.
// The text is random, so that no peer can compress it away.
func askModel(toolResult int) string {
	const stateBytes = 20_000
	var seed [32]byte
	copy(seed[:], fmt.Sprint(toolResult))
	state := make([]byte, base64.StdEncoding.DecodedLen(stateBytes))
	_, _ = rand.NewChaCha8(seed).Read(state) // it never fails
	return base64.StdEncoding.EncodeToString(state)
}

// checksum is what an agent passes to its tool. It makes the result depend on every byte of every state.
func checksum(state string) int { return int(crc32.ChecksumIEEE([]byte(state))) }

// runCounter measures a single sender that waits for each reply before it sends again.
func runCounter(ctx context.Context, c longCaller, flow longFlow, m *meter) error {
	// Any sort of call might make later ones slower, so the earlier calls are of three sorts.
	// At least one is a message, whose reply shows that the flow is ready.
	third := flow.earlierCalls / 3
	earlierMessages := max(1, flow.earlierCalls-2*third)
	// One more message ends the flow after the measurement.
	plan := counterPlan{OpenChild: flow.openChild, Steps: third, Children: third, Messages: earlierMessages + flow.count + 1}
	running, err := c.startCounter(ctx, plan)
	if err != nil {
		return err
	}
	if err := addOnes(ctx, running, earlierMessages); err != nil {
		return err
	}
	total := plan.Steps + plan.Children + earlierMessages
	var ms []float64
	err = m.measure(ctx, flow.count, func() error {
		for amount := 1; amount <= flow.count; amount++ {
			began := time.Now()
			reply, err := running.add(ctx, amount)
			ms = append(ms, time.Since(began).Seconds()*1000)
			total += amount
			if err := checkResult(reply, total, err); err != nil {
				return fmt.Errorf("message %d: %w", amount, err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	m.result.P50ms, m.result.P99ms = quantile(ms, 0.5), quantile(ms, 0.99)
	if _, err := running.add(ctx, 0); err != nil {
		return err
	}
	got, err := running.result(ctx)
	return checkResult(got, total, err)
}

// addOnes posts messages from many senders at once, and waits for all replies.
func addOnes(ctx context.Context, running counter, messages int) error {
	senders, ctx := errgroup.WithContext(ctx)
	senders.SetLimit(200)
	for range messages {
		senders.Go(func() error {
			_, err := running.add(ctx, 1)
			return err
		})
	}
	return senders.Wait()
}

// checkResult returns the error of a call, or an error if its result is wrong.
func checkResult(got, want int, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("the result is %d, not %d", got, want)
	}
	return err
}
