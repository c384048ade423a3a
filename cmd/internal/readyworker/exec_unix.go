//go:build unix

package readyworker

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// inGroup starts the program in a process group of its own, which gets SIGTERM
// when the job's context ends. Call end once the program has exited: child
// processes that are still running get the rest of the grace period and are then
// killed.
func inGroup(cmd *exec.Cmd) (end func()) {
	var last time.Time
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error {
		err := syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM)
		if errors.Is(err, syscall.ESRCH) {
			return os.ErrProcessDone // it has ended by itself: what it has done counts
		}
		last = time.Now().Add(grace)
		return err
	}
	return func() {
		if last.IsZero() {
			return // it had ended by itself
		}
		for syscall.Kill(-cmd.Process.Pid, 0) == nil {
			if time.Now().After(last) {
				_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
				return
			}
			time.Sleep(10 * time.Millisecond) // the kernel does not notify anyone when a process group becomes empty
		}
	}
}
