package compose

import (
	"fmt"
	"strings"
	"time"
)

// Timeout is the time limit of a call or a program.
type Timeout time.Duration

// UnmarshalJSON reads "1m30s", or a number of seconds.
func (d *Timeout) UnmarshalJSON(raw []byte) error {
	if string(raw) == "null" { // as if it were left out
		return nil
	}
	text := strings.Trim(string(raw), `"`)
	if v, err := time.ParseDuration(text); err == nil {
		*d = Timeout(v)
		return nil
	}
	v, err := time.ParseDuration(text + "s")
	if err != nil {
		return fmt.Errorf("timeout: %s is neither a duration such as \"30s\" nor a number of seconds", raw)
	}
	*d = Timeout(v)
	return nil
}
