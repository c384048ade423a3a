package rig

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

// Part is what a child process of a test binary does instead of running tests.
// config reads what Play of the parent has been given.
type Part func(config func(into any) error) error

// The parts that this package brings.
const (
	EnginePart = "engine"
	WorkerPart = "worker"
	ClientPart = "client"
)

const (
	// partEnv says which part the process plays; unset: the program's own.
	partEnv = "HEDDLE_RIG_PART"
	// configEnv carries the configuration of the part.
	configEnv = "HEDDLE_RIG_CONFIG"
)

// Main plays the part of a child process, if this is one, and does not return
// then. A TestMain calls it first, with the parts of its own.
func Main(own map[string]Part) {
	if os.Getenv(slowPath) != "" {
		end(playSlow())
	}
	name := os.Getenv(partEnv)
	if name == "" {
		return
	}
	part := map[string]Part{EnginePart: playEngine, WorkerPart: playWorker, ClientPart: playClient}[name]
	if part == nil {
		part = own[name]
	}
	if part == nil {
		end(fmt.Errorf("no part is called %q", name))
	}
	end(part(func(into any) error {
		if err := json.Unmarshal([]byte(os.Getenv(configEnv)), into); err != nil {
			return fmt.Errorf("configuration of the %s: %w", name, err)
		}
		return nil
	}))
}

// end ends the process: with code 2 if it failed.
func end(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	os.Exit(0)
}

// Play starts a child process of this binary that plays a part. Its output goes to
// the file log.
func Play(part, name, log string, config any, disk *Disk) (*Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return PlayIn(self, part, name, log, config, disk)
}

// PlayIn is Play with another program that calls Main, such as one that is built with an earlier release.
func PlayIn(program, part, name, log string, config any, disk *Disk) (*Process, error) {
	encoded, err := json.Marshal(config)
	if err != nil {
		return nil, err
	}
	return Start(Program{Name: name, Path: program, Env: []string{partEnv + "=" + part, configEnv + "=" + string(encoded)}, Log: log, Disk: disk})
}

// listen calls told for every line from the parent. When the parent has ended,
// so does this process.
func listen(told func(line string)) {
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		told(lines.Text())
	}
	end(errors.New("the parent has ended"))
}
