//go:build temporal || restate

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// peerServer is the server process of a peer that does not use Postgres.
type peerServer struct {
	dir    string // its temporary data directory
	cmd    *exec.Cmd
	exited chan struct{}
}

// launch starts the process. Call stop even if it fails.
func (s *peerServer) launch(cmd *exec.Cmd) error {
	s.cmd = cmd
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	s.exited = make(chan struct{})
	go func() {
		_ = cmd.Wait() // if it has failed, it has printed why
		close(s.exited)
	}()
	return nil
}

// await calls connect until it succeeds.
func (s *peerServer) await(ctx context.Context, connect func() error) error {
	for {
		err := connect()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-s.exited:
			return fmt.Errorf("%s has exited: %v", s.cmd.Path, s.cmd.ProcessState)
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// stop ends the server and removes its data. It prefers SIGTERM, which a launcher script can pass on to the real server.
func (s *peerServer) stop() {
	if s.exited != nil {
		if s.cmd.Process.Signal(syscall.SIGTERM) != nil {
			_ = s.cmd.Process.Kill() // it may have exited
		}
		<-s.exited
	}
	os.RemoveAll(s.dir)
}
