package heddle

import "github.com/heddle-io/heddle/internal/argskey"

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
	case j.opts.UniqueByValues && !j.hasSet:
		return argskey.OfValues(j.Kind(), j.args)
	case j.opts.UniqueByValues, j.opts.UniqueByArgs:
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
