//go:build !unix

package readyworker

import "os/exec"

// inGroup leaves it at what exec.CommandContext does: without process groups
// only the program itself ends with the job, not what it started.
func inGroup(*exec.Cmd) (end func()) { return func() {} }
