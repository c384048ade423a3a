package flow

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// CheckTag returns an error unless a flow may set this tag. The error does not quote the value.
func CheckTag(name, value string) error {
	tag := name + "=" + value
	switch {
	case name == "" || strings.Contains(name, "="):
		return fmt.Errorf(`the tag name %.220q must not be empty or contain "="`, name)
	case len(tag) > bounds.Text:
		return fmt.Errorf("the tag %.220q has %d bytes with its value, but at most %d are allowed; shorten the value", name, len(tag), bounds.Text)
	case !utf8.ValidString(tag) || strings.ContainsRune(tag, 0):
		return fmt.Errorf("the name and the value of the tag %q must be UTF-8 without zero bytes", name)
	}
	return nil
}

// WithoutTags returns the tags of a flow's job, apart from those whose names its function has set.
func WithoutTags(ofJob []string, set *heddlev1.FlowTags) []string {
	return slices.DeleteFunc(slices.Clone(ofJob), func(tag string) bool {
		name, _, hasValue := strings.Cut(tag, "=")
		return hasValue && slices.ContainsFunc(set.GetTags(), func(t *heddlev1.FlowTag) bool { return t.GetName() == name })
	})
}

// WithTags returns the tags of a flow's job, with the values that its function has set.
func WithTags(ofJob []string, set *heddlev1.FlowTags) []string {
	tags := WithoutTags(ofJob, set)
	for _, t := range set.GetTags() {
		if t.GetValue() != "" {
			tags = append(tags, t.GetName()+"="+t.GetValue())
		}
	}
	return tags
}

// CheckTagCount returns an error if a flow would have too many tags. A name counts even if its value is empty.
func CheckTagCount(ofJob []string, set *heddlev1.FlowTags) error {
	if n := len(WithoutTags(ofJob, set)) + len(set.GetTags()); n > bounds.Tags {
		return fmt.Errorf("the flow would have %d tags, but at most %d are allowed; use fixed names for tags, and put variable data into the tag values", n, bounds.Tags)
	}
	return nil
}
