//go:build !linux

package main

import (
	"context"
	"errors"
)

func together(context.Context, string, options) ([]Result, error) {
	return nil, errors.New("-together needs Linux")
}
