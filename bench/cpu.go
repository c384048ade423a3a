package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// CPU is processor time per job, in microseconds: what a shared machine leaves
// comparable when it does other things too.
type CPU struct {
	Postgres float64 `json:"postgres"`
	Engine   float64 `json:"engine,omitempty"` // all nodes
	Worker   float64 `json:"worker"`
	Talker   float64 `json:"talker,omitempty"` // the worker whose jobs log
}

// cpuUse is the processor time that the processes of a run have taken so far.
type cpuUse struct{ postgres, engine, worker time.Duration }

// processes are the ids of those of a run.
type processes struct {
	postgres int
	engines  []int
	worker   int // or who submits
	before   cpuUse
}

// cpu reads what the processes have taken; zero where there is no /proc.
func (p processes) cpu() cpuUse {
	u := cpuUse{postgres: cpuOfTree(p.postgres), worker: cpuOf(p.worker)}
	for _, pid := range p.engines {
		u.engine += cpuOfTree(pid) // a server from npm is the child of its launcher
	}
	return u
}

// perJob is what was taken since an earlier reading.
func (u cpuUse) perJob(since cpuUse, jobs int) CPU {
	per := func(now, before time.Duration) float64 {
		return round(float64((now - before).Nanoseconds()) / 1000 / float64(jobs))
	}
	return CPU{Postgres: per(u.postgres, since.postgres), Engine: per(u.engine, since.engine), Worker: per(u.worker, since.worker)}
}

func (c CPU) String() string {
	return fmt.Sprintf("%.2f+%.2f+%.2f µs CPU/job", c.Postgres, c.Engine, c.Worker+c.Talker)
}

// tick is the unit of /proc/*/stat.
const tick = 10 * time.Millisecond

// The fields of /proc/PID/stat behind the command's name.
const (
	statParent = 1
	statReaped = 13 // user and, behind it, system time of children that have ended
)

func stat(pid string) []string {
	data, err := os.ReadFile(filepath.Join("/proc", pid, "stat"))
	if err != nil {
		return nil // it has ended, or there is no /proc
	}
	fields := strings.Fields(string(data[bytes.LastIndexByte(data, ')')+1:]))
	if len(fields) < statReaped+2 {
		return nil
	}
	return fields
}

func ticks(stat []string, fields ...int) (sum time.Duration) {
	for _, f := range fields {
		if stat != nil {
			n, _ := strconv.Atoi(stat[f]) // the kernel writes numbers
			sum += time.Duration(n) * tick
		}
	}
	return sum
}

// cpuOfTree counts a process and its children, the ended ones too.
func cpuOfTree(pid int) time.Duration {
	parent := strconv.Itoa(pid)
	sum := cpuOf(pid) + ticks(stat(parent), statReaped, statReaped+1)
	for _, child := range children()[parent] {
		childPid, _ := strconv.Atoi(child) // the kernel writes numbers
		sum += cpuOf(childPid)
	}
	return sum
}

// children returns the ids of all processes, by the id of their parent.
func children() map[string][]string {
	all := make(map[string][]string)
	entries, _ := os.ReadDir("/proc") // there may be none
	for _, e := range entries {
		if e.Name()[0] < '1' || e.Name()[0] > '9' {
			continue
		}
		if s := stat(e.Name()); s != nil {
			all[s[statParent]] = append(all[s[statParent]], e.Name())
		}
	}
	return all
}
