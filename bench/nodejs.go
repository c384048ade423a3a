package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
)

// nodejsWorkloads has the peers of each workload that runs in Node.js. Their code is in the folder node.
var nodejsWorkloads = map[string][]string{
	"node-noop":  {"graphile-worker", "heddle", "pg-boss"},
	"node-flow0": {"dbos", "heddle"}, "node-flow4": {"dbos", "heddle"}, "node-flow10": {"dbos", "heddle"}, "node-children4": {"dbos", "heddle"},
}

// inNodejs runs the workload of r in a Node.js process. That process exits when its standard input ends.
func inNodejs(ctx context.Context, pg *postgres, dsn string, o options, r *Result) error {
	var args []string
	if o.profile != "" {
		args = []string{"--cpu-prof", "--cpu-prof-dir", o.profile}
	}
	args = append(args, "node/src/main.ts", "--peer", r.Peer, "--workload", r.Workload, "--postgres", dsn,
		"--jobs", strconv.Itoa(o.n), "--callers", strconv.Itoa(o.callers), "--seconds", strconv.Itoa(o.seconds))
	all := processes{postgres: o.postgres}
	if r.Peer == "heddle" {
		system := &heddleSystem{nodes: 1}
		defer system.close()
		if err := system.open(ctx, dsn, o); err != nil {
			return err
		}
		all.engines = system.enginePids()
		args = append(args, "--engine", system.urls[0])
	}
	cmd := exec.CommandContext(ctx, "node", args...)
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	all.worker = cmd.Process.Pid
	err = measureNodejs(ctx, pg, stdout, all, r)
	return errors.Join(err, stdin.Close(), cmd.Wait())
}

// measureNodejs reads the two JSON objects that the process prints: an empty one when the measured part begins, and
// its figures when that ends. It adds the CPU time and the WAL between them.
func measureNodejs(ctx context.Context, pg *postgres, stdout io.Reader, all processes, r *Result) error {
	lines := json.NewDecoder(stdout)
	if err := lines.Decode(&struct{}{}); err != nil {
		return fmt.Errorf("wait for the start: %w", err)
	}
	cpuBefore := all.cpu()
	finishRecording, err := pg.record(ctx)
	if err != nil {
		return err
	}
	if err := lines.Decode(r); err != nil {
		return fmt.Errorf("read the figures: %w", err)
	}
	r.CPU = all.cpu().perJob(cpuBefore, r.Jobs)
	r.Rate = float64(r.Jobs) / r.Seconds
	return finishRecording(r)
}
