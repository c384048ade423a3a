package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// command returns a program that is interrupted when the context ends, and prints its errors.
func command(ctx context.Context, env []string, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), os.Stderr
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, time.Minute
	return cmd
}

// cpuTime returns the CPU time that a process and its children have used so far, including children that have ended.
func cpuTime(pid int) (sum time.Duration) {
	const parent, firstTime, tick = 1, 11, 10 * time.Millisecond // of /proc/PID/stat, after the program's name
	id := strconv.Itoa(pid)
	paths, _ := filepath.Glob("/proc/[1-9]*/stat") // the pattern is valid
	for _, path := range paths {
		stat, _ := os.ReadFile(path) // the process may have ended
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) < firstTime+4 || (fields[parent] != id && path != "/proc/"+id+"/stat") {
			continue
		}
		for _, field := range fields[firstTime : firstTime+4] {
			ticks, _ := strconv.Atoi(field) // the kernel writes numbers
			sum += time.Duration(ticks) * tick
		}
	}
	return sum
}

var peakLine = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// peakMB returns the most memory that a running process has had, or 0 if that is unknown.
func peakMB(pid int) int {
	status, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	found := peakLine.FindSubmatch(status)
	if found == nil {
		return 0
	}
	kiB, _ := strconv.Atoi(string(found[1]))
	return kiB * 1024 / 1e6
}
