//go:build !temporal

package main

import "errors"

// Temporal's SDK takes long to compile, so only a build with the tag temporal has it.

func findTemporal() (string, error) {
	return "", errors.New("this build lacks Temporal's SDK; use go run -tags temporal")
}

// newTemporal is never called, because findTemporal fails first.
func newTemporal(temporalSetup) longCaller { return nil }
