package round

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// A versioned kind declares the changes and removed fields that its code knows. Anything else in a flow was written by
// newer code, so the round declines the flow. See "Versioned kinds" in internal/flow/DESIGN.md.

// sincePrefix begins the name of the marker that Since stores.
const sincePrefix = "since "

// Known returns the names that the flow's kind lists, or nil if it is not versioned.
func (r *Round) Known() *attempt.Known { return r.known }

// DeclineIf ends the function and leaves the flow to newer code, unless why is nil. Unlike other stuck flows, a declined
// one runs no undo function after a cancel.
func (r *Round) DeclineIf(why *attempt.UnknownError) {
	if why != nil {
		r.exitWith(&exit{kind: exitStuck, err: why, unknown: why})
	}
}

// exitIfAttemptDeclined ends the function if a step, a Fill or middleware has read a value that the code does not know.
func (r *Round) exitIfAttemptDeclined() {
	if why, isDeclined := errors.AsType[*attempt.UnknownError](r.attempt.Declined()); isDeclined {
		r.DeclineIf(why)
	}
}

// runIfKnown runs the flow's function, unless the flow has to be declined before that.
func (r *Round) runIfKnown(fn func(*Round) ([]byte, error)) ([]byte, error) {
	r.exitIfAttemptDeclined()
	if changes := r.unknownChanges(); len(changes) > 0 {
		r.DeclineIf(&attempt.UnknownError{Problem: fmt.Sprintf("does not know the change %q", changes[0]), Names: changes})
	}
	return fn(r)
}

// unknownChanges returns the changes whose new branch the flow has taken, and which its versioned kind does not list.
// A change counts even if no step or child follows its marker yet, and even after a cancel, so that old code does not undo the flow.
func (r *Round) unknownChanges() (changes []string) {
	if r.known == nil || !r.hasSince {
		return nil
	}
	for _, c := range r.calls {
		if !c.isSince() {
			continue
		}
		stored := strings.TrimPrefix(c.GetName(), sincePrefix)
		change, _ := withoutNumber(stored)
		// The name of a change may itself end in a number, as in "ticket#12".
		if !r.listsChange(change) && !r.listsChange(stored) && !slices.Contains(changes, change) {
			changes = append(changes, change)
		}
	}
	return changes
}

// listsChange reports whether the kind lists a change, by the name in its marker. That name may have been shortened.
func (r *Round) listsChange(stored string) bool {
	return slices.ContainsFunc(r.known.Names(), func(name string) bool { return textcut.Prefix(name, maxNameBytes-len(sincePrefix)) == stored })
}

// exitIfChangeIsNotListed makes the flow stuck if a versioned kind does not list a change. Its next round would decline the marker.
func (r *Round) exitIfChangeIsNotListed(change string) {
	if r.known != nil && change != "" && !r.known.Has(change) {
		r.checkCaller()
		r.ExitStuck("the flow calls f.Since(%q), but its kind does not list that change; add %[1]q to the arguments of Versioned", change)
	}
}

// knowsSkippedMarkers reports whether a skipped marker can only mean that a later release has removed its Since. That holds for
// a versioned kind, unless the round follows an old branch that a worker took before the kind became versioned.
func (r *Round) knowsSkippedMarkers() bool {
	return r.known != nil && len(r.branches.ignored) == 0
}

// declineUnknownMessage declines the flow if the event that would end a wait is a message that the code does not know.
// The message stays unread. What the function has done before the wait is stored, so that earlier senders get their replies.
func (r *Round) declineUnknownMessage(wait *Call, winner *Event) {
	if winner.FindUnknown == nil {
		return
	}
	message := r.mailboxes[winner.Signal].messages[0]
	why := winner.FindUnknown(message.GetValue())
	if why == nil {
		return
	}
	if !r.IsPreview() { // a preview groups flows by the text of their findings
		why.Problem += fmt.Sprintf(" (unread message number %d)", message.GetNumber())
	}
	if len(r.pending.replies) > 0 || slices.ContainsFunc(r.pending.calls, func(c *Call) bool { return c != wait }) {
		r.exitIf(r.write())
	}
	r.DeclineIf(why)
}

// adviceOnEntries returns the end of a preview's finding, which names the entries that Versioned lacks. It may be empty.
func (end *exit) adviceOnEntries() string {
	if end.unknown == nil || len(end.unknown.Names) == 0 {
		return ""
	}
	advice := fmt.Sprintf("; unless this is a rollback, list %s in Versioned", quoteNames(end.unknown.Names))
	if end.unknown.AreFields {
		advice += " (only if removed; a renamed field must keep its old name in a JSON tag)"
	}
	return advice
}

// IsPreview reports whether the round is only simulated.
func (r *Round) IsPreview() bool { return r.preview != nil }

// PreviewRenames adds findings if a value has stored fields that its type ignores, and also lacks fields of that type.
// Each ignored field has its own finding, so that accepting one does not hide another. The round must be a preview.
func (r *Round) PreviewRenames(source string, ignored, missing []string) {
	if len(missing) == 0 {
		return
	}
	zero := quoteNames(slices.Sorted(slices.Values(missing)))
	for _, path := range ignored {
		r.preview.addFinding(LikelyRename, fmt.Sprintf("would ignore %q and read zero for %s in %s; if you renamed the field, "+
			"keep its old name with the tag `json:%q`; otherwise pass this finding to Accept", path, zero, source, path[strings.LastIndex(path, ".")+1:]))
	}
}

func quoteNames(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return strings.Join(quoted, ", ")
}
