package main

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/shell"
)

// noticeInterval is how often a follower asks what the work waits for.
const noticeInterval = 3 * time.Second

// routineReasons are the reasons of Explain that say nothing new to somebody who watches, or that have
// notices of their own.
var routineReasons = []string{"ended", "running", "dispatching", "ahead", "no free slot", "batch", "approval"}

func isNoteworthy(r *heddlev1.Reason) bool { return !slices.Contains(routineReasons, r.GetCode()) }

var numberOrDuration = regexp.MustCompile(`\d[\dhms.]*( (second|minute|hour|day)s?)?`)

// sayNotices says, once each, what the work waits for. It asks the engine to explain only if the work is unchanged since the
// last poll. It ignores errors, since the next poll meets them too.
func (f *follower) sayNotices(ctx context.Context, isUnchanged bool) {
	s := f.last
	for _, b := range s.workflow.GetBatches() {
		f.sayIfHeld(ctx, b)
	}
	if time.Now().Before(f.nextNoticeCheck) {
		return
	}
	if s.counts.GetScheduled() > 0 && s.workflow != nil {
		f.nextNoticeCheck = time.Now().Add(noticeInterval)
		f.sayOpenQuestions(ctx)
	}
	if !isUnchanged || s.counts.GetRunning() > 0 {
		return
	}
	f.nextNoticeCheck = time.Now().Add(noticeInterval)
	why, _ := explainNode(ctx, f.e, s.node)
	for _, r := range why.GetReasons() {
		if isNoteworthy(r) && (r.GetCode() != "parents" || s.counts.GetScheduled() == 0) {
			f.sayReason(r, time.Now())
		}
	}
}

// timeInReason finds a time in a reason.
var timeInReason = regexp.MustCompile(`(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)( UTC|Z|[+-]\d\d:\d\d)`)

// firstTimeIn returns the first time that a reason names, or zero.
func firstTimeIn(text string) time.Time {
	found := timeInReason.FindStringSubmatch(text)
	if found == nil {
		return time.Time{}
	}
	until, _ := time.Parse(time.RFC3339, found[1]+"T"+found[2]+strings.Replace(found[3], " UTC", "Z", 1))
	return until
}

// sayReason says a reason once, and again with its new time whenever the time that it has named is over. The short waits
// of a rate would fill the screen, so they are said only once.
func (f *follower) sayReason(r *heddlev1.Reason, now time.Time) {
	key := numberOrDuration.ReplaceAllString(r.GetText(), "") // times and counts change, the reason does not
	name := r.GetClosedResource()
	until := firstTimeIn(r.GetText())
	isClosed := r.GetCode() == "limit" && name != ""
	isShortRate := r.GetCode() == "limit" && !isClosed && until.Sub(now) <= time.Minute
	isOutdated := f.saidUntil[key].Before(now) && until.After(now) && until.Sub(f.saidUntil[key]) > time.Second
	switch {
	case !f.saidNotices[key] && isClosed:
		f.line.Say(r.GetText(), "  to open it now:  "+f.p.commandLine("limit", "open", shell.Word(name)))
	case !f.saidNotices[key], isOutdated && !isShortRate:
		f.line.Say(r.GetText())
	default:
		return
	}
	f.saidNotices[key], f.saidUntil[key] = true, until
}

func (f *follower) sayOnce(key string, lines ...string) {
	if !f.saidNotices[key] {
		f.saidNotices[key] = true
		f.line.Say(lines...)
	}
}

func isHeld(b *heddlev1.Batch) bool {
	return b.GetHold() && b.GetState() == heddlev1.State_STATE_FAILED
}

// sayIfHeld prints the ways out if a failed batch holds back what follows it.
func (f *follower) sayIfHeld(ctx context.Context, b *heddlev1.Batch) {
	if !isHeld(b) || f.last.counts.GetBlocked() == 0 {
		return
	}
	id := f.p.shortID(node{f.last.node.workflow, b.GetNode()}.String())
	key := "hold " + id + b.GetFinishedAt().AsTime().String()
	if f.saidNotices[key] {
		return
	}
	retry := strings.Split(f.p.retryOffer(ctx, f.e, node{f.last.node.workflow, b.GetNode()}), "\n")
	lines := []string{
		fmt.Sprintf("%s has failed, and is blocking downstream jobs; jobs %s", cmp.Or(b.GetPath(), id), countsText(itemsOf(b))),
		"  to see why:                    " + f.p.commandLine("show", id),
		"  to run the failed jobs again:  " + retry[0],
	}
	for _, warning := range retry[1:] {
		lines = append(lines, "    "+warning)
	}
	lines = append(lines,
		"  to continue without them:      "+f.p.commandLine("dismiss", id, "--skip"),
		"  to skip downstream jobs:       "+f.p.commandLine("give-up", id),
	)
	for _, note := range giveUpNotes(ctx, f.e, &heddlev1.GiveUpRequest{WorkflowId: f.last.node.workflow, Node: b.GetNode()}) {
		lines = append(lines, "    "+note)
	}
	f.sayOnce(key, lines...)
}

// sayOpenQuestions prints each open approval once, with the commands that answer it. It reads only one page, so that
// a large run does not delay the progress line. If the engine has cut that page short, the next call continues after it.
func (f *follower) sayOpenQuestions(ctx context.Context) {
	const maxRows = 10
	jobs, next, err := pageReaderOf(ctx, f.e, &heddlev1.JobServiceListRequest{
		WorkflowId: &f.last.node.workflow, Kind: new("heddle.approval"), States: []heddlev1.State{heddlev1.State_STATE_SCHEDULED},
	})(maxRows, f.questionsToken)
	f.questionsToken = ""
	if err != nil {
		return
	}
	if len(jobs) < maxRows {
		f.questionsToken = next
	}
	for _, j := range jobs {
		if f.saidNotices[j.GetId()] {
			continue
		}
		why, err := f.e.Jobs.Explain(ctx, connect.NewRequest(&heddlev1.JobServiceExplainRequest{Id: j.GetId()}))
		if err != nil {
			return
		}
		for _, r := range why.Msg.GetReasons() {
			if id := f.p.shortID(j.GetId()); r.GetCode() == "approval" {
				f.sayOnce(j.GetId(), cmp.Or(j.GetName(), id)+" "+strings.TrimPrefix(r.GetText(), "it "),
					"  to approve:  "+f.p.commandLine("approve", id),
					"  to reject:   "+f.p.commandLine("reject", id, "REASON"))
			}
		}
	}
}
