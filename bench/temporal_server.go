//go:build temporal

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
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
	peerServer

	addr string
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
	addrs, err := freeAddresses(1)
	if err != nil {
		return err
	}
	s.addr = addrs[0]
	return s.launch(exec.Command(program, s.args()...))
}

func (s *temporalServer) args() []string {
	ip, port, _ := strings.Cut(s.addr, ":")
	args := []string{"server", "start-dev", "--headless", "--ip", ip, "--port", port, "--log-level", "error"}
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
