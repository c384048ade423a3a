// Package envflag sets a flag from a variable of the environment. It starts no goroutines.
package envflag

import (
	"flag"
	"fmt"
	"time"
)

// Set gives f the value of a variable. Its error names both, and says what the flag takes, which package flag does not.
func Set(fs *flag.FlagSet, f *flag.Flag, variable, value string) error {
	err := fs.Set(f.Name, value)
	if err == nil {
		return nil
	}
	takes := ""
	if g, ok := f.Value.(flag.Getter); ok {
		switch g.Get().(type) {
		case bool:
			takes = "; use true or false"
		case time.Duration:
			takes = "; use a duration such as 30s or 2h"
		case int, int64, uint, uint64:
			takes = "; use a whole number"
		}
	}
	return fmt.Errorf("%s=%q: %w%s", variable, value, err, takes)
}
