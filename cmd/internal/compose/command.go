package compose

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Command is those arguments of a job of kind exec that can be wrong.
type Command struct {
	Program string            `json:"program"`
	Args    []string          `json:"args"`
	Env     map[string]string `json:"env"`
	Timeout Timeout           `json:"timeout"`
}

// Check returns the error with which every worker would refuse the command. Which programs and variables are allowed
// depends on the worker.
func (c Command) Check() error {
	if c.Program == "" {
		return errors.New("program: empty; use a program name from the worker's --allow-exec")
	}
	if c.Timeout < 0 {
		return fmt.Errorf("timeout: %v is negative", time.Duration(c.Timeout))
	}
	for i, arg := range c.Args {
		if strings.ContainsRune(arg, 0) {
			return fmt.Errorf("args[%d]: %q contains a zero byte", i, arg)
		}
	}
	for name, value := range c.Env {
		if name == "" || strings.ContainsAny(name, "=\x00") {
			return fmt.Errorf("env: %q is not a valid variable name", name)
		}
		if strings.ContainsRune(value, 0) {
			return fmt.Errorf("env: the value of %s contains a zero byte", name)
		}
	}
	return nil
}
