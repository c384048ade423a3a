package heddle

import (
	"log/slog"

	"github.com/heddle-io/heddle/internal/argskey"
	"github.com/heddle-io/heddle/internal/logthrottle"
)

// UniqueKey returns the unique key of the job, for [Client.Find], [Signal.PostTo] and [JobFilter]: the one
// that UniqueByArgs or UniqueByValues makes, or else JobOptions.Unique, which may be empty.
//
// UniqueByArgs makes it of the kind, ":" and 32 hexadecimal digits, which are a hash of the kind and the JSON of the arguments.
// The order of the keys of an object does not count, nor does white space. Numbers count as they are
// written. Later releases make the same key. A client with a [UniqueKeyHasher] stores other digits, but finds the run by this key too.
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
		log.Warn("UniqueByValues ignores the members of a set, so of jobs that differ only in those, one runs and the others are dropped; "+
			"make the field a sorted slice or a map to true, or give each job its Unique", "kind", kind, "field", setPath)
	}
}

// warnIfKeyIgnoresSet calls warnOfSet if the job's own options give it a key by values.
func (j *Job) warnIfKeyIgnoresSet(c *Client) {
	if j.opts.UniqueByValues {
		warnOfSet(c, j.Kind(), j.setPath)
	}
}
