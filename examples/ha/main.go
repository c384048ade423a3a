// Command ha shows what three engine nodes are worth: it starts them, a Postgres
// and two workers, all on this machine, runs campaigns without a pause, and
// meanwhile kills the leader (-9), freezes a node (SIGSTOP) and restarts one after
// the other. For each of these it prints how long no job was started. In the end
// it compares what was submitted with what has run; the last line is JSON, and the
// exit code is 1 if a job was lost, ran twice or was charged an attempt.
//
// With -discover, the nodes get neither a disk nor each other's addresses: they find
// each other in the database.
//
// The nodes are processes of this program that run an engine each, so it uses
// nothing that your own program could not.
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
	// discover: the nodes find each other in the database.
	discover bool
}

func parse(args []string) (o options, err error) {
	fs := flag.NewFlagSet("ha", flag.ContinueOnError)
	fs.Float64Var(&o.minutes, "minutes", 1, "how long to do harm")
	fs.Uint64Var(&o.seed, "seed", 1, "of the order and the lengths of the faults")
	fs.IntVar(&o.n, "n", 0, "do harm so many times, whatever the time; 0: for -minutes")
	fs.IntVar(&o.load, "campaigns", 8, "how many campaigns are under way at once")
	fs.StringVar(&o.dir, "dir", "", "directory for the nodes' data and logs, which is kept (default: a temporary one)")
	fs.BoolVar(&o.discover, "discover", false, "give the nodes nothing but the database, in which they find each other")
	list := fs.String("faults", "kill,stop,restart", "which ones, of these and all, which kills every node at once")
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

// result is the last line.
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
