//go:build !linux

package main

import "time"

// cpuOf returns zero, because CPU time is measured only on Linux.
func cpuOf(int) time.Duration { return 0 }
