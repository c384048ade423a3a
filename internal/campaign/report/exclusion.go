package report

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/campaign/leftout"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// LeaveOut makes one call of the method with that name.
func (r *Run) LeaveOut(ctx context.Context, req *heddlev1.LeaveOutRequest) (*heddlev1.LeaveOutResponse, error) {
	req.WorkflowId = r.ID
	return call(ctx, r, r.Workflows.LeaveOut, req)
}

// HasKey reports whether the run has stored one of these exclusion keys or, if there are none, any key.
func (r *Run) HasKey(ctx context.Context, keys []string) (bool, error) {
	res, err := r.LeaveOut(ctx, &heddlev1.LeaveOutRequest{Keys: keys, OnlyAsk: true})
	return len(res.GetRemembered()) > 0, err
}

// Exclude is Find, and permanently excludes the people from what it finds. It stores their keys before it searches the
// jobs, so a row that is added meanwhile is caught by the keys or by the search. It is safe to repeat.
func (r *Run) Exclude(ctx context.Context, people []string, node int32, note string) (*Search, error) {
	s, err := r.newSearch(ctx, people, node)
	if err != nil {
		return nil, err
	}
	isOfFile := len(r.Lists)+len(r.Readers) > 0 || (r.Workflow.GetUnique() != "" && !r.Workflow.GetFlow())
	if isOfFile {
		if err := r.ExcludeFromLaterRows(ctx, s.keyed, s.namedPath, note); err != nil {
			return nil, err
		}
		if err := r.Load(ctx); err != nil { // It may have read a file meanwhile.
			return nil, err
		}
	}
	if err := s.scan(ctx); err != nil {
		return nil, err
	}
	return s, s.leaveOutFound(ctx, note)
}

// ExcludeFromLaterRows makes the run exclude the people from the rows that it gets later at a path. The path of the whole
// run is empty. It needs no Load.
func (r *Run) ExcludeFromLaterRows(ctx context.Context, people []string, path, note string) error {
	for chunk := range slices.Chunk(people, leftout.MostKeys) {
		req := &heddlev1.LeaveOutRequest{Note: note}
		for _, who := range chunk {
			req.Keys = append(req.Keys, rows.LeaveOutKey(path, who))
		}
		if _, err := r.LeaveOut(ctx, req); err != nil {
			return err
		}
	}
	return nil
}

// leaveOutFound leaves out the jobs that were found. Those that have succeeded are among them, so that no retry repeats them.
func (s *Search) leaveOutFound(ctx context.Context, note string) error {
	// The emails of lists share calls. Each other one needs its own call, since the engine may refuse it.
	var ofLists, singles []*Email
	for _, e := range s.Emails {
		switch {
		case e.Line.Job == nil:
		case e.Line.List != nil:
			ofLists = append(ofLists, e)
		default:
			singles = append(singles, e)
		}
	}
	for emails := range slices.Chunk(ofLists, leftout.MostJobs) {
		if err := s.leaveOutEmails(ctx, emails, note); err != nil {
			return err
		}
	}
	for _, e := range singles {
		err := s.leaveOutEmails(ctx, []*Email{e}, note)
		switch {
		case err == nil:
		case connect.CodeOf(err) != connect.CodeInvalidArgument:
			return err
		case e.Status != EmailSent:
			e.Status, e.Note = EmailOfFlow, ""
		}
	}
	return nil
}

// leaveOutEmails leaves out jobs, and corrects their statuses by what the engine has found under its lock.
func (s *Search) leaveOutEmails(ctx context.Context, emails []*Email, note string) error {
	req := &heddlev1.LeaveOutRequest{Note: note}
	for _, e := range emails {
		req.Nodes = append(req.Nodes, e.Line.Job.GetNode())
	}
	res, err := s.run.LeaveOut(ctx, req)
	if err != nil {
		return err
	}
	for _, e := range emails {
		switch node := e.Line.Job.GetNode(); {
		case slices.Contains(res.GetSucceeded(), node):
			e.Status = EmailSent
		case slices.Contains(res.GetRunning(), node):
			e.Status, e.Note = EmailBeingSent, "the job was told to stop, but the email may still arrive; it will not be retried"
		case e.Status != EmailStoppedBefore:
			e.Status = EmailStopped
		}
	}
	return nil
}
