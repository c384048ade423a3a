package heddle

import (
	"github.com/heddle-io/heddle/internal/rules/argskey"
)

// UniqueKey returns the job's unique key, for use with [Client.Find], [Signal.PostTo] and [JobFilter]. This is the key
// derived by UniqueByArgs or UniqueByValues, or else JobOptions.Unique, which may be empty.
//
// A UniqueByArgs key has the form "<kind>:<hash>", where the hash is 32 hexadecimal digits computed from the kind, the
// JSON arguments and JobOptions.Tenant. Whitespace and the order of object keys are ignored, and numbers are hashed as
// written. The key is stable across Heddle releases. A client with a [UniqueKeyHasher] stores a different hash, but can
// still look up the run by this key.
func (j Job) UniqueKey() string {
	switch {
	case j.opts == nil:
		return ""
	case j.opts.UniqueByValues && j.setPath == "":
		return argskey.OfValues(j.Kind(), j.opts.Tenant, j.args)
	case j.opts.UniqueByValues, j.opts.UniqueByArgs: // a key by values would ignore the keys of a map's empty entries
		return argskey.AsWritten(j.Kind(), j.opts.Tenant, j.args)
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

// warnOfSet says that the keys which the engine derives for a kind ignore the members of the set at setPath, unless that
// is empty. The engine sees only JSON, in which a map looks like a struct.
func warnOfSet(c *Client, kind, setPath string) {
	if setPath != "" && c.setWarnings.News(kind) {
		c.cfg.Logger.Warn("the stored default UniqueByValues ignores the members of a set (a map with empty values), so the engine drops jobs that differ only in "+
			"that set unless they bring their own key; make the field a sorted slice or a map with true values", "kind", kind, "field", setPath)
	}
}
