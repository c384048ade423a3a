package main

import (
	"time"

	"golang.org/x/sys/unix"
)

// cpuOf reads the CPU clock of a process, since the ticks of /proc are too coarse for a hundred messages.
func cpuOf(pid int) time.Duration {
	clock := int32(^pid<<3 | 2) // as clock_getcpuclockid(3) computes it
	var used unix.Timespec
	if err := unix.ClockGettime(clock, &used); err != nil {
		return 0 // the process has ended
	}
	return time.Duration(used.Nano())
}
