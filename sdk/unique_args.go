package heddle

import (
	"log/slog"

	"github.com/heddle-io/heddle/internal/concurrency/logthrottle"
	"github.com/heddle-io/heddle/internal/rules/argskey"
)

// UniqueKey returns the job's unique key, for use with [Client.Find], [Signal.PostTo] and [JobFilter]. This is the key
// derived by UniqueByArgs or UniqueByValues, or else JobOptions.Unique, which may be empty.
//
// A UniqueByArgs key has the form "<kind>:<hash>", where the hash is 32 hexadecimal digits computed from the kind and
// the JSON arguments. Whitespace and the order of object keys are ignored, and numbers are hashed as written. The key
// is stable across Heddle releases. A client with a [UniqueKeyHasher] stores a different hash, but can still look up
// the run by this key.
func (j Job) UniqueKey() string {
	switch {
	case j.opts == nil:
		return ""
	case j.opts.UniqueByValues:
		return argskey.OfValues(j.Kind(), j.args)
	case j.opts.UniqueByArgs:
		return argskey.AsWritten(j.Kind(), j.args)
	}
	return j.opts.Unique
}

// keyFromArgsOption returns the name of the option that makes the unique key from the arguments, or "" if neither is set.
func (o *JobOptions) keyFromArgsOption() string {
	switch {
	case o.UniqueByValues:
		return "UniqueByValues"
	case o.UniqueByArgs:
		return "UniqueByArgs"
	}
	return ""
}

// setWarnings limits the warnings of warnOfSet that belong to no client.
var setWarnings logthrottle.Log

// warnOfSet says that the keys by values of a kind ignore the members of the set at setPath, unless that is empty. c may be nil.
// Those keys have to stay as they are: engines and other SDKs make them too, and with another key a job would run twice.
func warnOfSet(c *Client, kind, setPath string) {
	if setPath == "" {
		return
	}
	log, throttle := slog.Default(), &setWarnings
	if c != nil {
		log, throttle = c.cfg.Logger, &c.setWarnings
	}
	if throttle.News(kind) {
		log.Warn("UniqueByValues ignores the members of a set (a map with empty values), so jobs that differ only in that set are dropped as duplicates; "+
			"make the field a sorted slice or a map with true values, or set Unique on each job", "kind", kind, "field", setPath)
	}
}

// warnIfKeyIgnoresSet calls warnOfSet if the job's own options give it a key by values.
func (j *Job) warnIfKeyIgnoresSet(c *Client) {
	if j.opts.UniqueByValues {
		warnOfSet(c, j.Kind(), j.setPath)
	}
}
