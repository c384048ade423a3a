//go:build !restate

package main

import "errors"

func findRestate() (string, error) {
	return "", errors.New("this build lacks Restate's SDK; use go run -tags restate")
}

// newRestate is never called, because findRestate fails first.
func newRestate() caller { return nil }
