package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	rpc "github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/uid"
)

// campaigns applies the rules of package report to one run. That package reads through the handlers of other methods,
// which bypasses their interceptors. So the outer method must be limited byRun, and must ask hidesRows first.
type campaigns struct {
	workflows *workflowService
	jobs      *jobService
	batches   *batchService
	gate      *access.Gate // may be nil
	// router answers a call here, or forwards it to the leader.
	router http.Handler
}

// maxRecipientBytes bounds an address, a row ID and a search text.
const maxRecipientBytes = 1000

func (c *campaigns) hidesRows(ctx context.Context) bool {
	return c.gate != nil && c.gate.Masks(access.From(ctx))
}

// open returns a run that is not loaded yet. leader takes its exclusions, and may be nil if there are none.
func (c *campaigns) open(id uid.Workflow, leader rpc.WorkflowServiceClient) *report.Run {
	return &report.Run{
		Workflows: localWorkflows{leader, c.workflows}, Jobs: localJobs{c.jobs}, Batches: c.batches,
		ID: id.String(), Again: func(error) bool { return false },
	}
}

// DeliveryReport returns the totals of a run's lists, and a page of their rows.
func (s *workflowService) DeliveryReport(ctx context.Context, req *connect.Request[heddlev1.DeliveryReportRequest]) (*connect.Response[heddlev1.DeliveryReportResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	query, err := convertReportQuery(req.Msg)
	if err != nil {
		return nil, err
	}
	if s.campaigns.hidesRows(ctx) {
		return respond(&heddlev1.DeliveryReportResponse{Unreadable: "hidden"}, nil)
	}
	run := s.campaigns.open(id, nil)
	var res *heddlev1.DeliveryReportResponse
	err = run.Load(ctx)
	if err == nil {
		res, err = run.Page(ctx, query)
	}
	if errors.Is(err, rows.ErrEncrypted) {
		return respond(&heddlev1.DeliveryReportResponse{Unreadable: "encrypted"}, nil)
	}
	if next := query.Offset + query.Limit; next < int(res.GetSelected()) {
		res.NextPageToken = strconv.Itoa(next)
	}
	return respond(res, err)
}

func convertReportQuery(m *heddlev1.DeliveryReportRequest) (report.Query, error) {
	size, err := checkPageSize(m.GetPageSize())
	query := report.Query{Search: strings.TrimSpace(m.GetSearch()), List: m.GetList(), Status: m.GetStatus(), Limit: int(size)}
	statuses := slices.Concat(report.Statuses, []string{report.StatusInDoubt})
	switch {
	case len(query.Search) > maxRecipientBytes:
		return query, wire.Invalid("search", "has %d bytes, but at most %d are allowed", len(query.Search), maxRecipientBytes)
	case query.Status != "" && !slices.Contains(statuses, query.Status):
		return query, wire.Invalid("status", "%.80q is not a status; use one of %q", query.Status, statuses)
	case m.GetPageToken() != "":
		offset, parseErr := strconv.ParseUint(m.GetPageToken(), 10, 30)
		if parseErr != nil {
			return query, wire.Invalid("page_token", "%.80q is not a page token; use the next_page_token of the previous page", m.GetPageToken())
		}
		query.Offset = int(offset)
	}
	return query, err
}

// Exclude permanently excludes a recipient from a run. Its changes are calls of LeaveOut in the caller's name, which the
// leader of any release checks, carries out and records in the audit log.
func (s *workflowService) Exclude(ctx context.Context, req *connect.Request[heddlev1.ExcludeRequest]) (*connect.Response[heddlev1.ExcludeResponse], error) {
	m := req.Msg
	id, err := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	who := strings.TrimSpace(m.GetRecipient())
	if err := errors.Join(checkRecipient(who), wire.Note("note", m.GetNote())); err != nil {
		return nil, err
	}
	if call := auditedCallOf(ctx); call != nil {
		call.changeRecorded = true
	}
	run := s.campaigns.open(id, rpc.NewWorkflowServiceClient(nestedCalls{s.campaigns.router, req}, ""))
	res, err := exclude(ctx, run, who, m)
	if errors.Is(err, rows.ErrEncrypted) {
		err = fmt.Errorf("%w: the run is encrypted, and the engine has no key; use heddle leave-out with --codec-keys", model.ErrRefused)
	}
	return respond(res, err)
}

func checkRecipient(who string) error {
	switch {
	case who == "":
		return wire.Invalid("recipient", "is empty; give an email address or a row ID")
	case len(who) > maxRecipientBytes:
		return wire.Invalid("recipient", "has %d bytes, but at most %d are allowed", len(who), maxRecipientBytes)
	case rows.IsMalformedAddress(who):
		return wire.Invalid("recipient", "%q is not a single address; give one address, without punctuation around it", who)
	}
	return nil
}

func exclude(ctx context.Context, run *report.Run, who string, m *heddlev1.ExcludeRequest) (*heddlev1.ExcludeResponse, error) {
	if err := run.Load(ctx); err != nil {
		return nil, err
	}
	var found *report.Search
	var err error
	if m.GetDryRun() {
		found, err = run.Find(ctx, []string{who}, 0)
	} else {
		found, err = run.Exclude(ctx, []string{who}, 0, m.GetNote())
	}
	if err != nil {
		return nil, err
	}
	others, err := found.OtherAddresses(ctx)
	return describeExclusion(found, others), err
}

// describeExclusion returns what a search for one recipient has found.
func describeExclusion(found *report.Search, others []report.OtherAddress) *heddlev1.ExcludeResponse {
	res := &heddlev1.ExcludeResponse{Later: slices.Concat(found.Unread, found.Adding)}
	note := func(list *[]string, format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !slices.Contains(*list, text) {
			*list = append(*list, text)
		}
	}
	for _, e := range found.Emails {
		switch e.Status {
		case report.EmailStopped:
			res.Stopped = append(res.Stopped, e.Entry)
			if e.IsShared {
				note(&res.Warnings, "The other recipients of that %s email will not receive it either.", e.Entry)
			}
		case report.EmailSent:
			res.Sent = append(res.Sent, e.Entry)
		case report.EmailBeingSent:
			note(&res.Problems, "An email of %s is already being sent, and may still arrive.", e.Entry)
		case report.EmailOfFlow:
			note(&res.Problems, "%s still goes to this address, because a flow has started it. To stop it, cancel that job.", e.Entry)
		}
	}
	for _, id := range found.Ambiguous {
		note(&res.Problems, "%s matches the row IDs %s, so none of those rows is excluded. Use the exact ID.", id.Who, strings.Join(id.IDs, " and "))
	}
	for _, fixed := range found.Fixed {
		note(&res.Problems, "%s still goes to this address, because the workflow file makes it a recipient for every row.", fixed.List)
	}
	if n := len(found.Unknown); n > 0 {
		place := found.Unknown[0]
		if n > 1 {
			place += fmt.Sprintf(" and %d more", n-1)
		}
		note(&res.Problems, "The recipients of %s come from another job, so this address may still get an email.", place)
	}
	for _, other := range others {
		note(&res.Problems, "This is a row ID, so %s may still email %s. To prevent that, leave that address out too.", strings.Join(other.Senders, ", "), other.Address)
	}
	if len(found.Emails)+len(res.Problems) == 0 {
		soFar := ""
		if len(res.Later) > 0 {
			soFar = " so far"
		}
		note(&res.Problems, "No row or email goes to exactly this address%s. Check its spelling.", soFar)
	}
	return res
}

// checkNewArgs refuses new arguments that would send a job's email to somebody who was excluded from its run. It returns
// warnings about the other recipients. Encrypted arguments pass, because only their sender can check them.
func (c *campaigns) checkNewArgs(ctx context.Context, id uid.Job, args []byte) (warnings []string, err error) {
	// A caller from whom rows are hidden can only plan, and a refusal would tell them who was excluded.
	if len(args) == 0 || payload.IsEncoded(args) || c.hidesRows(ctx) {
		return nil, nil
	}
	job, err := c.jobs.reader.Job(ctx, id)
	if errors.Is(err, model.ErrNotFound) { // The command says what is wrong with the node.
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	correction, err := c.open(id.Workflow, nil).CheckNewArgs(ctx, job, args)
	if _, isExcluded := errors.AsType[*report.ExcludedError](err); isExcluded {
		return nil, fmt.Errorf("%w: %w", model.ErrRefused, err)
	}
	if errors.Is(err, rows.ErrEncrypted) {
		return nil, fmt.Errorf("%w: the run's rows are encrypted, so the engine cannot check the recipients of unencrypted arguments; use heddle retry with --codec-keys", model.ErrRefused)
	}
	return correction.Warnings, err
}
