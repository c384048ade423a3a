//go:build temporal

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

// temporalTuning is the dynamic config of a tuned server.
var temporalTuning = []string{
	// A worker gets its next task in the response to a call, without a poll.
	"system.enableEagerWorkflowStart=true",
	"system.enableActivityEagerExecution=true",
	// By default a shard looks for new tasks 20 times a second, so each task of a busy workflow waits 50 ms.
	"history.transferProcessorMaxPollRPS=100000",
	"history.transferProcessorMaxPollHostRPS=100000",
	// With one worker, more partitions only make the server forward tasks and polls.
	"matching.numTaskqueueReadPartitions=1",
	"matching.numTaskqueueWritePartitions=1",
	// No rate limit may be what is measured.
	"frontend.rps=100000",
	"frontend.namespaceRPS=100000",
	"history.rps=100000",
	"matching.rps=100000",
	"frontend.persistenceMaxQPS=100000",
	"history.persistenceMaxQPS=100000",
	"matching.persistenceMaxQPS=100000",
	"admin.matchingNamespaceToPartitionDispatchRate=100000",
	"admin.matchingNamespaceTaskqueueToPartitionDispatchRate=100000",
}

// temporalServer is Temporal's development server, in a process of its own on loopback.
type temporalServer struct {
	temporalSetup

	addr   string
	dir    string
	cmd    *exec.Cmd
	exited chan struct{}
}

// findTemporal returns the path of Temporal's command.
func findTemporal() (string, error) {
	path, err := exec.LookPath("temporal")
	if err != nil {
		return "", fmt.Errorf("install Temporal's CLI, for example temporalio-cli from conda-forge: %w", err)
	}
	return path, nil
}

// start starts the process. Call stop even if it fails.
func (s *temporalServer) start() error {
	program, err := findTemporal()
	if err != nil {
		return err
	}
	s.dir, err = os.MkdirTemp("", "heddle-bench-temporal-")
	if err != nil {
		return err
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	s.addr = free.Addr().String()
	port := free.Addr().(*net.TCPAddr).Port
	if err := free.Close(); err != nil {
		return err
	}
	s.cmd = exec.Command(program, s.args(port)...)
	s.cmd.Stderr = os.Stderr
	if err := s.cmd.Start(); err != nil {
		return err
	}
	s.exited = make(chan struct{})
	go func() {
		_ = s.cmd.Wait() // if it has failed, it has printed why
		close(s.exited)
	}()
	return nil
}

func (s *temporalServer) args(port int) []string {
	args := []string{"server", "start-dev", "--headless", "--ip", "127.0.0.1", "--port", strconv.Itoa(port), "--log-level", "error"}
	if s.onDisk {
		args = append(args, "--db-filename", filepath.Join(s.dir, "temporal.db"),
			"--sqlite-pragma", "journal_mode=wal", "--sqlite-pragma", "synchronous=full")
	}
	if s.tuned {
		for _, setting := range temporalTuning {
			args = append(args, "--dynamic-config-value", setting)
		}
	}
	return args
}

// await calls connect until it succeeds.
func (s *temporalServer) await(ctx context.Context, connect func() error) error {
	for {
		err := connect()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-s.exited:
			return fmt.Errorf("the Temporal server has ended: %v", s.cmd.ProcessState)
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// stop kills the server. Its data is temporary, so it needs no clean shutdown.
func (s *temporalServer) stop() {
	if s.exited != nil {
		_ = s.cmd.Process.Kill() // it may have ended
		<-s.exited
	}
	os.RemoveAll(s.dir)
}
