package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// swapTime is how long a peer keeps its half of the cores.
const swapTime = 500 * time.Millisecond

// together runs a workload on two peers at the same time, each in a process of its own with its
// own Postgres. They have half of the cores each and swap them all the time, so whatever slows
// the machine down slows both alike.
func together(ctx context.Context, workload string, o options) ([]Result, error) {
	cores, err := halves()
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	var (
		wg      sync.WaitGroup
		pids    [2]string
		results [2]Result
		errs    [2]error
	)
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for i, peer := range o.peers {
		var out bytes.Buffer
		cmd := exec.CommandContext(ctx, self, "-peer", peer, "-w", workload, "-runs", "1", "-json", "-seconds", strconv.Itoa(o.seconds))
		cmd.Env = append(os.Environ(), fmt.Sprint("GOMAXPROCS=", cores[i].Count()))
		cmd.Stdout, cmd.Stderr = &out, os.Stderr
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it has a Postgres to stop
		if err := cmd.Start(); err != nil {
			return nil, err
		}
		pids[i] = strconv.Itoa(cmd.Process.Pid)
		wg.Go(func() {
			exit := cmd.Wait()
			// A run that has failed still prints its result, which has the error.
			if err := json.NewDecoder(&out).Decode(&results[i]); err != nil {
				errs[i] = errors.Join(exit, err)
			}
		})
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	for tick := time.Tick(swapTime); ; cores[0], cores[1] = cores[1], cores[0] {
		all := children()
		for i, pid := range pids {
			pin(pid, all, &cores[i])
		}
		select {
		case <-tick:
		case <-done:
			return results[:], errors.Join(errs[:]...)
		}
	}
}

// halves divides the cores that this process may use.
func halves() (cores [2]unix.CPUSet, err error) {
	var all unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		return cores, err
	}
	half := all.Count() / 2
	if half == 0 {
		return cores, errors.New("-together needs at least two cores")
	}
	for core, n := 0, 0; n < 2*half; core++ {
		if all.IsSet(core) {
			cores[n/half].Set(core)
			n++
		}
	}
	return cores, nil
}

// pin moves a process and its descendants to some cores. Any of them may have ended.
func pin(pid string, children map[string][]string, cores *unix.CPUSet) {
	threads, _ := os.ReadDir(filepath.Join("/proc", pid, "task"))
	for _, t := range threads {
		if id, err := strconv.Atoi(t.Name()); err == nil {
			_ = unix.SchedSetaffinity(id, cores)
		}
	}
	for _, child := range children[pid] {
		pin(child, children, cores)
	}
}
