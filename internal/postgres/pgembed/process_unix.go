//go:build unix

package pgembed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// credential is the user as whom the server runs.
type credential = syscall.Credential

// lockFile takes the lock that keeps two programs out of one directory. The
// system frees it when the process ends, however it ends.
func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("pgembed: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("pgembed: %w: %s; stop the other program, or choose another directory", ErrInUse, filepath.Dir(path))
	}
	return f, nil
}

// waitForLock blocks until it holds an exclusive lock on the file at path. Closing the file releases it.
func waitForLock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, syscall.EINTR) {
			f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
	}
}

// owner returns the user and the group that own a file.
func owner(info os.FileInfo) (uid, gid uint32) {
	stat := info.Sys().(*syscall.Stat_t)
	return stat.Uid, stat.Gid
}

// unprivileged returns the user that the server runs as: postgres or nobody for
// root, and otherwise nil, which stands for the user of this process.
func unprivileged() (*credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, err1 := strconv.ParseUint(u.Uid, 10, 32)
		gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
		if err1 != nil || err2 != nil || uid == 0 {
			continue
		}
		return &credential{Uid: uint32(uid), Gid: uint32(gid)}, nil
	}
	return nil, errors.New("running as root, but there is no user postgres or nobody to run PostgreSQL as; start this program as another user")
}

// childAttr puts the server into a process group of its own, so that a Ctrl-C
// on the terminal reaches only us, who stop it in order.
func childAttr(cred *credential) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Credential: cred}
}

// stopOrphan stops a server that a crashed program left running in our
// directory. We hold the directory's lock, so nobody uses it any more.
func (s *Server) stopOrphan(ctx context.Context) error {
	pidfile := filepath.Join(s.data(), "postmaster.pid")
	raw, err := os.ReadFile(pidfile)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	first, _, _ := strings.Cut(string(raw), "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(first))
	if err != nil || pid <= 1 || !runsIn(ctx, pid, s.data()) {
		return s.removePid()
	}
	s.cfg.Logger.Info("stopping a postgres that was left running after a crash", "pid", pid, "dir", s.cfg.Dir)
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGKILL} {
		if err := syscall.Kill(pid, sig); errors.Is(err, syscall.ESRCH) {
			return nil
		}
		if gone(ctx, pid, s.data(), 10*time.Second) {
			return s.removePid()
		}
	}
	return fmt.Errorf("postgres (pid %d) was left running in %s and does not stop; stop it manually and try again", pid, s.cfg.Dir)
}

// removePid removes the pid file of a server that is gone. Postgres refuses to start if the file is empty,
// or if another process has the number now, such as after a reboot. It finds leftover backends without it.
func (s *Server) removePid() error {
	if err := os.Remove(filepath.Join(s.data(), "postmaster.pid")); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// runsIn reports whether pid is a live server of the data directory. Postgres
// makes it its working directory; where /proc does not tell, its command line does.
func runsIn(ctx context.Context, pid int, data string) bool {
	if cwd, err := os.Readlink("/proc/" + strconv.Itoa(pid) + "/cwd"); err == nil {
		real, err := filepath.EvalSymlinks(data)
		return err == nil && cwd == real
	}
	line, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline") // root in a container may read only this
	if _, noProc := os.Stat("/proc/self"); noProc != nil {
		line, err = exec.CommandContext(context.WithoutCancel(ctx), "ps", "-ww", "-o", "command=", "-p", strconv.Itoa(pid)).Output()
		if err != nil {
			return syscall.Kill(pid, 0) == nil
		}
	}
	return err == nil && strings.Contains(strings.ReplaceAll(string(line), "\x00", " "), "postgres -D "+data+" ")
}

// gone waits for the end of a server. One that nobody has reaped has ended too.
func gone(ctx context.Context, pid int, data string, wait time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		if !runsIn(ctx, pid, data) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
}
