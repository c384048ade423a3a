//go:build !unix

package pgembed

import (
	"context"
	"errors"
	"os"
	"syscall"
)

// credential is never filled in here.
type credential struct{ Uid, Gid uint32 }

var errUnix = errors.New("pgembed: the embedded PostgreSQL only runs on Unix; start PostgreSQL yourself and use its address")

func lockFile(string) (*os.File, error) { return nil, errUnix }

func waitForLock(string) (*os.File, error) { return nil, errUnix }

func owner(os.FileInfo) (uid, gid uint32) { return 0, 0 }

func unprivileged() (*credential, error) { return nil, errUnix }

func childAttr(*credential) *syscall.SysProcAttr { return nil }

func (s *Server) stopOrphan(context.Context) error { return errUnix }
