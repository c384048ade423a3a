package main

import (
	"context"
	"fmt"
	"math"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/text/shell"
)

// A series is paused by closing the resource that all its jobs use. That takes one call however many rows it has, and
// covers the rows that start meanwhile.

func (p *program) pauseSeries(ctx context.Context, e *dial.Engine, name string) (proto.Message, string, error) {
	req := &heddlev1.LimitServiceCloseRequest{Resource: resource.OfSeries(name), For: durationpb.New(bounds.Duration)}
	res, err := e.Limits.Close(ctx, connect.NewRequest(req))
	if err == nil {
		err = p.pauseEarlierRows(ctx, e, name, true)
	}
	return describeResponse(res, err)("paused; running jobs finish, and no others start, even for rows added during the pause")
}

func (p *program) resumeSeries(ctx context.Context, e *dial.Engine, name string) (proto.Message, string, error) {
	isPaused, err := isSeriesPaused(ctx, e, name)
	if err != nil || !isPaused {
		return &heddlev1.LimitServiceOpenResponse{}, "it was not paused", err
	}
	if err := p.pauseEarlierRows(ctx, e, name, false); err != nil {
		return nil, "", err
	}
	return describeResponse(e.Limits.Open(ctx, connect.NewRequest(&heddlev1.LimitServiceOpenRequest{Resource: resource.OfSeries(name)})))("resumed")
}

// pauseEarlierRows pauses or resumes the runs whose due emails lack the resource, because an earlier release has made them.
func (p *program) pauseEarlierRows(ctx context.Context, e *dial.Engine, name string, pause bool) error {
	return p.eachDueJobOfSeries(ctx, e, name, "smtp", openStates, func(job *heddlev1.Job) (err error) {
		switch {
		case slices.Contains(job.GetUses(), resource.OfSeries(name)):
		case pause:
			_, err = e.Workflows.Pause(ctx, connect.NewRequest(&heddlev1.PauseRequest{WorkflowId: job.GetWorkflowId()}))
		default:
			_, err = e.Workflows.Resume(ctx, connect.NewRequest(&heddlev1.ResumeRequest{WorkflowId: job.GetWorkflowId()}))
		}
		if connect.CodeOf(err) == connect.CodeFailedPrecondition { // The run has ended meanwhile.
			return nil
		}
		return err
	})
}

func isSeriesPaused(ctx context.Context, e *dial.Engine, name string) (bool, error) {
	res, err := e.Limits.List(ctx, connect.NewRequest(&heddlev1.LimitServiceListRequest{}))
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(res.Msg.GetClosed(), func(c *heddlev1.Closed) bool { return c.GetResource() == resource.OfSeries(name) }), nil
}

// eachDueJobOfSeries calls do for each job of a kind that a series has added for a row, and that is in one of the states.
func (p *program) eachDueJobOfSeries(ctx context.Context, e *dial.Engine, name, kind string, states []heddlev1.State, do func(*heddlev1.Job) error) error {
	return p.eachJobOfKind(ctx, e, kind, states, func(job *heddlev1.Job) error {
		isOfEntry := job.GetBatch() != 0 && job.GetName() != ""
		if job.GetOptions().GetHeaders()[series.Header] != name || !isOfEntry || job.GetLeftOut() {
			return nil
		}
		return do(job)
	})
}

func (p *program) eachJobOfKind(ctx context.Context, e *dial.Engine, kind string, states []heddlev1.State, do func(*heddlev1.Job) error) error {
	return p.eachJobOf(ctx, e, &heddlev1.JobFilter{Kind: &kind, States: states}, "unsent rows", do)
}

// correctSeries gives the unsent jobs of the paused series that the file runs the templates that their files have now.
// Jobs that are not due yet read their file anyway.
func (r *fileRun) correctSeries(ctx context.Context) error {
	hasLookedAhead := slices.ContainsFunc(r.file.Entries, func(e *workfile.Entry) bool { return e.Run != nil && e.Run.Ahead != nil })
	if !hasLookedAhead { // The command has attached to a run, whose later files may be unfinished drafts.
		if err := r.file.LookAhead(ctx, func(string) {}); err != nil {
			r.sayf("warning: if this file starts a series, its emails were not corrected: %v", err)
			return ctx.Err()
		}
	}
	for _, entry := range r.file.AllEntries() {
		if entry.Run == nil || entry.Run.Ahead == nil || entry.Run.Ahead.Series == nil {
			continue
		}
		file, name := entry.Run.Ahead, shell.Word(entry.Run.Ahead.Name)
		isPaused, err := isSeriesPaused(ctx, r.e, file.Name)
		if isDenied(err) {
			r.sayf("warning: this token cannot correct the emails of %s that are already due; use an unscoped token with the role operator", file.Name)
			continue
		}
		if err != nil {
			return err
		}
		if !isPaused {
			r.sayf("warning: %s is not paused, so its emails that are already due keep their text; to correct those too, use %s first", file.Name, r.commandLine("pause", name))
			continue
		}
		corrections, err := r.planSeriesCorrections(ctx, file)
		if err != nil {
			return fmt.Errorf("%w\nnothing was changed", err)
		}
		if err := r.storeCorrections(ctx, corrections); err != nil {
			return err
		}
		r.sayf("%s%s: %s the template of %s", r.enginePrefix(), file.Name, r.replacedWord(), english.Count(len(corrections), "unsent job"))
		r.sayf("the series is still paused; to resume it: %s", r.commandLine("resume", name))
	}
	return nil
}

func (r *fileRun) planSeriesCorrections(ctx context.Context, file *workfile.File) (corrections []*correction, err error) {
	if err := file.Check(); err != nil {
		return nil, usageError{err}
	}
	var bad badRows
	exclusion := file.SeriesExclusion()
	plan := func(listed *heddlev1.Job) error {
		run, err := r.loadRun(ctx, r.e, listed.GetWorkflowId())
		if err != nil {
			return err
		}
		job, err := run.Job(ctx, listed.GetNode())
		if err != nil {
			return err
		}
		at := slices.IndexFunc(run.Readers, func(reader report.Reader) bool { return reader.Batch.GetNode() == job.GetBatch() })
		if at < 0 {
			return nil
		}
		reader := run.Readers[at]
		e := file.Entry(reader.Batch.GetPath())
		call, template, isFilledLater := templateCall(job)
		if e == nil || e.Kind != job.GetKind() || !isFilledLater {
			r.sayOnce(fmt.Sprintf("warning: the job %s was not updated for rows that are already due: "+
				"it was removed from the file, has changed its kind, or has a kind other than smtp, http or exec", reader.Batch.GetPath()))
			return nil
		}
		if revision, isRevised := run.Revisions[job.GetNode()]; isRevised {
			template = revision.Template
		}
		corrected, err := e.Correct(&template, runArgsOf(reader.Job).Inputs)
		if err != nil || corrected == nil {
			return err
		}
		if run.Workflow.GetState() == heddlev1.State_STATE_CANCELLED { // The engine adds nothing to such a run.
			r.sayOnce("warning: rows that were cancelled keep their template; to send them with the new template, use " +
				r.commandLine("retry", shell.Word("tag:"+series.Tag(file.Name))) + " while the series is paused, and then repeat this command")
			return nil
		}
		c := &correction{Correction: corrected, run: run, node: job.GetNode(), after: run.PathOf(reader.Job), queue: job.GetQueue(), exclusion: exclusion}
		row, _ := rows.RowOf(job.GetOptions().GetHeaders())
		bad.check(ctx, c, e.Name, row.WithCells(call.Row, file.IDColumn()))
		corrections = append(corrections, c)
		return nil
	}
	kinds := mapped(slices.DeleteFunc(slices.Clone(file.Entries), func(e *workfile.Entry) bool { return !e.IsReadWhenDue() }), func(e *workfile.Entry) string { return e.Kind })
	for _, kind := range slices.Compact(slices.Sorted(slices.Values(kinds))) {
		if err := r.eachDueJobOfSeries(ctx, r.e, file.Name, kind, slices.Concat(openStates, failedOrCancelled), plan); err != nil {
			return nil, err
		}
	}
	return corrections, bad.err()
}

// sayOnce says a line unless the command has said it before.
func (r *fileRun) sayOnce(line string) {
	if !slices.Contains(r.said, line) {
		r.said = append(r.said, line)
		r.sayf("%s", line)
	}
}

// runsToRetry returns the ids of the runs of a series that have failed or were cancelled.
func runsToRetry(ctx context.Context, e *dial.Engine, tag string) ([]string, error) {
	runs, _, err := readPages(math.MaxInt32, func(size int32, token string) ([]*heddlev1.Workflow, string, error) {
		res, err := e.Workflows.List(ctx, connect.NewRequest(&heddlev1.ListRequest{Tag: tag, States: failedOrCancelled, PageSize: size, PageToken: token}))
		if err != nil {
			return nil, "", err
		}
		return res.Msg.GetWorkflows(), res.Msg.GetNextPageToken(), nil
	})
	return mapped(runs, (*heddlev1.Workflow).GetId), err
}
