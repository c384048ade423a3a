package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/internal/campaign/email"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/kinds"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/text/shell"
)

const (
	// trialDeadline ends the mails of a trial even if the command is killed, and so cannot cancel them.
	trialDeadline = 2 * time.Minute
	// trialCancelTimeout is how long the command waits for the engine to cancel a trial.
	trialCancelTimeout = 10 * time.Second
)

// sendTrial sends the first mails of the lists or, if no list has mails, the single ones. Somebody is waiting for them, so
// they go out now or never.
func (r *fileRun) sendTrial(ctx context.Context) error {
	if err := placeholder.CheckAddress(r.tryTo); err != nil {
		return usageErrorf("--try: %w", err)
	}
	if err := r.readRows(ctx); err != nil {
		return err
	}
	mails, err := r.samples()
	if err != nil {
		return err
	}
	mails = slices.DeleteFunc(mails, func(s sampleJob) bool { return s.job.GetKind() != "smtp" })
	if slices.ContainsFunc(mails, func(s sampleJob) bool { return s.isRow }) {
		mails = slices.DeleteFunc(mails, func(s sampleJob) bool { return !s.isRow })
	} else if len(mails) == 0 && r.file.OnlyReadsSeries() {
		return usageErrorf("--try sends the emails of one row, but %s defines no email, or its list has no valid row; add a row for yourself", r.file.Path)
	} else if len(mails) == 0 {
		return usageErrorf("--try sends emails, but %s has no job of the kind smtp; use --dry-run", r.file.Path)
	}
	graph := &heddlev1.Graph{}
	var resources []string
	defaults := visibleKindDefaults(ctx, r.e).Get("smtp")
	for _, s := range mails {
		makeTrial(s.job, r.tryTo)
		s.job = kinds.Apply(defaults, s.job)
		resources = append(append(resources, s.job.GetUses()...), resource.Kind+s.job.GetKind(), resource.Queue+cmp.Or(s.job.GetQueue(), "default"))
		graph.Nodes = append(graph.Nodes, &heddlev1.NodeSpec{Name: strings.ReplaceAll(s.title, "/", ", "), Node: &heddlev1.NodeSpec_Job{Job: s.job}})
	}
	if err := r.checkResourcesOpen(ctx, resources); err != nil {
		return err
	}
	name := strings.ToValidUTF8(r.file.Name[:min(len(r.file.Name), 190)], "") + " (try)"
	trial := &heddlev1.Submission{Id: newID(), Name: name, Headers: r.file.Header().GetHeaders(), Work: &heddlev1.Submission_Graph{Graph: graph}}
	ids, err := r.submitAll(ctx, trial)
	if err != nil && ctx.Err() != nil { // the submission may have arrived
		r.cancelTrial(ctx, trial.GetId())
	}
	if err != nil {
		return err
	}
	r.sayf("%ssending %s to %s", r.enginePrefix(), english.Count(len(mails), "email"), r.tryTo)
	if r.noWait {
		return r.followRun(ctx, ids[0])
	}
	return r.followTrial(ctx, ids[0], resources)
}

// makeTrial changes a mail so that it goes to one address, and fails where it would wait.
func makeTrial(job *heddlev1.JobSpec, address string) {
	job.Args = withOnlyRecipient(address, withoutUnsubscribeLinks(job.GetArgs()))
	job.Options.Retry = &heddlev1.RetryPolicy{Attempts: 1}
	job.Options.Deadline = durationpb.New(trialDeadline)
	job.Options.Headers = map[string]string{email.TrialHeader: "true"}
}

// followTrial follows a trial, and cancels it if the following ends first.
func (r *fileRun) followTrial(ctx context.Context, id string, resources []string) error {
	options := r.followOptions
	options.callerCancels = true
	options.afterPoll = func(ctx context.Context, s snapshot, _ *output.Progress) error {
		if s.ended || s.counts.GetRunning() > 0 {
			return nil
		}
		return r.checkResourcesOpen(ctx, resources)
	}
	s, err := r.follow(ctx, r.e, node{id, wholeRun}, options)
	switch {
	case err != nil:
		r.cancelTrial(ctx, id)
		return err
	case r.quiet:
		return errors.Join(r.out.Line("%s", s.node), r.errorUnlessSucceeded(s))
	}
	if err := r.printAccount(ctx, s); err != nil || s.state != heddlev1.State_STATE_FAILED || r.format == output.JSON {
		return errors.Join(err, r.errorUnlessSucceeded(s))
	}
	// The user has read why. If it stayed, its failures would be listed as a problem after their cause is gone, and a
	// retry of all failed mails would send it.
	if _, err := r.e.Workflows.Delete(ctx, connect.NewRequest(&heddlev1.DeleteRequest{WorkflowId: id})); err != nil {
		return errors.Join(r.errorUnlessSucceeded(s), err)
	}
	return exitError{exitFailed, errors.New("the test send failed, and none of its emails will be sent later; fix the cause, and try again")}
}

// checkResourcesOpen returns an error if one of the resources is closed.
func (r *fileRun) checkResourcesOpen(ctx context.Context, resources []string) error {
	res, err := r.e.Limits.List(ctx, connect.NewRequest(&heddlev1.LimitServiceListRequest{}))
	if err != nil {
		return err
	}
	for _, c := range res.Msg.GetClosed() {
		if slices.Contains(resources, c.GetResource()) {
			return exitError{exitFailed, fmt.Errorf("%s\nto open it now: %s", r.closedText(c), r.commandLine("limit", "open", shell.Word(c.GetResource())))}
		}
	}
	return nil
}

// cancelTrial cancels a trial, even after Ctrl+C.
func (r *fileRun) cancelTrial(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), trialCancelTimeout)
	defer cancel()
	_, err := r.e.Workflows.Cancel(ctx, connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: id, Note: "the command stopped waiting for the test send"}))
	if err != nil {
		r.sayf("the test send could not be cancelled: %v; emails that are not sent within %s of its start are never sent", err, when.Span(trialDeadline))
		return
	}
	r.sayf("the test send was cancelled; its remaining emails will not be sent")
}

var linkInHeader = regexp.MustCompile(`(?i)(https?://|mailto:)[^\s<>]+`)

// withoutUnsubscribeLinks replaces the links of List-Unsubscribe throughout the arguments of a mail, so that neither the tester nor
// a link scanner unsubscribes the real recipient.
func withoutUnsubscribeLinks(raw []byte) []byte {
	const inert = "https://unsubscribe.invalid/test-email"
	var letter struct{ Headers map[string]string }
	_ = json.Unmarshal(raw, &letter) // package workfile has made this object
	links := linkInHeader.FindAllString(email.Message{Headers: letter.Headers}.Header("List-Unsubscribe"), -1)
	slices.SortFunc(links, func(a, b string) int { return len(b) - len(a) }) // one may begin with another
	var pairs []string
	for _, link := range links {
		unescaped, _ := url.PathUnescape(link) // A text has the cells without percent-encoding, unless it uses |url.
		for _, form := range []string{link, html.EscapeString(link), cmp.Or(unescaped, link)} {
			quoted := placeholder.JSON(form)
			pairs = append(pairs, string(quoted[1:len(quoted)-1]), inert)
		}
	}
	return []byte(strings.NewReplacer(pairs...).Replace(string(raw)))
}

// withOnlyRecipient returns the arguments of a mail with one recipient in place of all others.
func withOnlyRecipient(address string, raw []byte) []byte {
	var args map[string]json.RawMessage
	_ = json.Unmarshal(raw, &args) // package workfile has made this object
	delete(args, "cc")
	delete(args, "bcc")
	delete(args, "only")
	args["to"] = placeholder.JSON([]string{address})
	return placeholder.JSON(args)
}
