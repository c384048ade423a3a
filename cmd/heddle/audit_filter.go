package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// auditTypes are the types of the audit's entries.
var auditTypes = []string{"change", "submission", "read", "refusal", "login"}

// auditFilter has the flags that choose entries of the audit.
type auditFilter struct {
	types                             []string
	author, action, run, since, until string
}

func (f *auditFilter) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringSliceVar(&f.types, "type", nil, "list these `types` of entries: "+strings.Join(auditTypes, ", ")+" or all")
	flags.StringVar(&f.author, "by", "", "show only entries for the caller with this `name`")
	flags.StringVar(&f.action, "action", "", "show only actions that contain this `text`, such as cancel")
	flags.StringVar(&f.run, "run", "", "show only entries for the run with this `id` or unique key; for a deleted run, use the full ID")
	flags.StringVar(&f.since, "since", "", "show only entries since this `time`, such as 2h or 2026-05-01")
	flags.StringVar(&f.until, "until", "", "show only entries before this `time`")
}

func (f *auditFilter) isSet() bool {
	return len(f.types) > 0 || f.author+f.action+f.run+f.since+f.until != ""
}

// request checks the flags, and returns the request for the first page.
func (f *auditFilter) request(ctx context.Context, e *dial.Engine, now time.Time) (req *heddlev1.AuditServiceListRequest, err error) {
	req = &heddlev1.AuditServiceListRequest{Types: f.types, Author: f.author, Action: f.action}
	for _, word := range f.types {
		if word != "all" && !slices.Contains(auditTypes, word) {
			return nil, usageErrorf("--type: %q is not one of %s, all", word, strings.Join(auditTypes, ", "))
		}
	}
	isSearch := f.author+f.action+f.run != ""
	if slices.Contains(f.types, "all") || (len(f.types) == 0 && isSearch) {
		req.Types = auditTypes
	}
	req.Since, err = pastTimeFlag("--since", f.since, now)
	if err != nil {
		return nil, err
	}
	req.Until, err = pastTimeFlag("--until", f.until, now)
	if err != nil {
		return nil, err
	}
	if f.run != "" {
		req.WorkflowId, err = withWholeID(ctx, e, f.run)
	}
	return req, err
}

// pastTimeFlag reads the value of a flag that names a time in the past. The result is nil if the text is empty.
func pastTimeFlag(flag, text string, now time.Time) (at *timestamppb.Timestamp, err error) {
	if text == "" {
		return at, nil
	}
	past, err := when.Past(text, now)
	if err != nil {
		return nil, usageErrorf("%s: %v", flag, err)
	}
	return timestamppb.New(past), nil
}
