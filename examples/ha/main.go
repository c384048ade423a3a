// Command ha demonstrates failover in a three-node cluster. It starts three engines, Postgres and two workers on
// this machine, and runs campaigns continuously. Meanwhile it kills the leader (SIGKILL), freezes the leader (SIGSTOP)
// and performs a rolling restart. For each failure, it prints how long job dispatch was interrupted.
//
// Finally, it compares the submitted jobs with the jobs that ran, and prints a line of JSON. The exit code is 1 if a
// job was lost, ran twice, or used up an attempt without failing.
//
// With -discover, the engines run in discovery mode: they need no data directory or peer addresses, and discover
// each other through the database.
//
// Each node is a copy of this program with an embedded engine. Your own program can embed engines in the same way.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if len(os.Args) > 1 && os.Args[1] == "engine" {
		err = engineMain(ctx, os.Args[2:])
	} else {
		err = run(ctx, os.Args[1:], os.Stdout)
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "ha:", err)
		os.Exit(1)
	}
}

type options struct {
	minutes float64
	seed    uint64
	faults  []string
	n       int
	load    int
	dir     string
	// discover runs the engines in discovery mode.
	discover bool
}

func parse(args []string) (o options, err error) {
	fs := flag.NewFlagSet("ha", flag.ContinueOnError)
	fs.Float64Var(&o.minutes, "minutes", 1, "how many minutes to keep injecting failures")
	fs.Uint64Var(&o.seed, "seed", 1, "random seed for the order and duration of the failures")
	fs.IntVar(&o.n, "n", 0, "number of failures to inject; if 0, -minutes sets the duration instead")
	fs.IntVar(&o.load, "campaigns", 8, "number of campaigns to run concurrently")
	fs.StringVar(&o.dir, "dir", "", "directory for the nodes' data and logs, which is kept (default: a temporary one)")
	fs.BoolVar(&o.discover, "discover", false, "use discovery mode, in which the engines discover each other through the database")
	list := fs.String("faults", "kill,stop,restart", "comma-separated failures to inject: kill (kill the leader), stop (freeze the leader), restart (rolling restart), all (kill every node at once)")
	if err := fs.Parse(args); err != nil {
		return o, err
	}
	if fs.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q", fs.Arg(0))
	}
	for name := range strings.SplitSeq(*list, ",") {
		if faults[name] == nil {
			return o, fmt.Errorf("-faults: there is no %q", name)
		}
		o.faults = append(o.faults, name)
	}
	if o.minutes <= 0 {
		return o, fmt.Errorf("-minutes %g is not above 0", o.minutes)
	}
	if o.n < 0 {
		return o, fmt.Errorf("-n %d is below 0", o.n)
	}
	if o.load < 1 {
		return o, fmt.Errorf("-campaigns %d is below 1", o.load)
	}
	return o, nil
}

func run(ctx context.Context, args []string, out io.Writer) (err error) {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if o.dir == "" {
		o.dir, err = os.MkdirTemp("", "heddle-ha-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(o.dir)
	} else if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	fmt.Fprintln(out, "starting Postgres, three engine nodes and two workers …")
	c, err := open(ctx, o.dir, o.discover)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	for _, n := range c.nodes {
		fmt.Fprintf(out, "%s: http://%s (log: %s)\n", n.id, n.addr, n.log)
	}
	starts := newRecord()
	stopWorkers, err := work(c.urls(), starts)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopWorkers()) }()

	submitting, stop := context.WithCancel(ctx)
	defer stop()
	submitted := make(chan error, 1)
	jobs := 0
	go func() {
		var err error
		jobs, err = submit(submitting, c.urls(), o.load)
		submitted <- err
	}()
	if err := starts.await(ctx, 100); err != nil {
		return err
	}
	gaps, err := harm(ctx, c, starts, o, out)
	if err != nil {
		return err
	}

	fmt.Fprintln(out, "no more faults; the campaigns under way come to their end …")
	stop()
	if err := <-submitted; err != nil {
		return err
	}
	return report(starts, jobs, gaps, out)
}

// result is the JSON summary on the last line of output.
type result struct {
	Faults          int   `json:"faults"`
	Jobs            int   `json:"jobs"`
	Lost            int   `json:"lost"`
	RunTwice        int   `json:"run_twice"`
	AttemptsCharged int   `json:"attempts_charged"`
	GapMedian       int64 `json:"gap_ms_p50"`
	GapMax          int64 `json:"gap_ms_max"`
}

// report compares what was submitted with what the workers have done.
func report(starts *record, jobs int, gaps []time.Duration, out io.Writer) error {
	done, twice, charged := starts.count()
	r := result{Faults: len(gaps), Jobs: jobs, Lost: jobs - done, RunTwice: twice, AttemptsCharged: charged}
	if len(gaps) > 0 {
		slices.Sort(gaps)
		r.GapMedian, r.GapMax = gaps[len(gaps)/2].Milliseconds(), gaps[len(gaps)-1].Milliseconds()
	}
	line, err := json.Marshal(r)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, string(line))
	if r.Lost != 0 || r.RunTwice != 0 || r.AttemptsCharged != 0 {
		return errors.New("a promise was broken")
	}
	return nil
}
