package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/text/english"
)

var listByChoices = []string{"workflow", "batch", "kind", "queue", "error", "state", "call"}

func (p *program) listCommand() *cobra.Command {
	var states []heddlev1.State
	var by string
	var maxRows int32
	cmd := p.withEngine(&cobra.Command{
		Use:   "list [WORDS]",
		Short: "list jobs, workflows or batches, or count jobs by group",
		Long: `Lists jobs, newest first. With --by, lists workflows or batches, or counts jobs by group. Table
output omits Heddle's internal jobs, such as those that implement locks, unless you search for their
kind.

` + wordsHelp,
		Example: `heddle list
heddle list kind:smtp tag:customer-4711 created:1d
heddle list 01a28863-1f0e --state failed --by error
heddle list --by workflow -n 10`,
		SuggestFor:        []string{"ls", "ps", "search", "find", "jobs"},
		Annotations:       allowsCSV,
		ValidArgsFunction: p.completeWords(),
	}, func(ctx context.Context, e *dial.Engine, words []string) error {
		if by != "" && !slices.Contains(listByChoices, by) {
			return usageErrorf("--by: %q is not one of %s", by, strings.Join(listByChoices, ", "))
		}
		f, err := p.parseFilter(ctx, e, words, states)
		switch {
		case err != nil:
			return err
		case by == "":
			return p.listJobs(ctx, e, f, words, maxRows)
		case by == "workflow":
			return p.listWorkflows(ctx, e, f, maxRows)
		case by == "batch":
			return p.listBatches(ctx, e, f, maxRows)
		}
		return p.listGroups(ctx, e, f, by, maxRows)
	})
	addStateFlag(cmd, &states)
	cmd.Flags().StringVar(&by, "by", "", "`what` to list instead of jobs: "+strings.Join(listByChoices, ", "))
	completeFlag(cmd, "by", cobra.FixedCompletions(listByChoices, cobra.ShellCompDirectiveNoFileComp))
	addRowsFlag(cmd, &maxRows, 50)
	return cmd
}

// hidesInternals reports whether lists leave out what Heddle makes for itself. Scripts get everything.
func (p *program) hidesInternals() bool { return p.format == output.Table && !p.quiet }

// jobPageReader returns a function that reads one page of the jobs that match a filter.
func jobPageReader(ctx context.Context, e *dial.Engine, f *heddlev1.JobFilter, withArgs bool) func(int32, string) ([]*heddlev1.Job, string, error) {
	return pageReaderOf(ctx, e, &heddlev1.JobServiceListRequest{Filter: f, WithArgs: withArgs, ByDue: true})
}

// firstJobs returns up to maxRows jobs that match a filter. It returns fewer only if no others match, whereas one page
// may be short or empty because the engine has used up its time budget.
func firstJobs(ctx context.Context, e *dial.Engine, f *heddlev1.JobFilter, maxRows int32) ([]*heddlev1.Job, error) {
	jobs, _, err := readPages(maxRows, pageReaderOf(ctx, e, &heddlev1.JobServiceListRequest{Filter: f}))
	return jobs, err
}

func pageReaderOf(ctx context.Context, e *dial.Engine, first *heddlev1.JobServiceListRequest) func(int32, string) ([]*heddlev1.Job, string, error) {
	return func(size int32, token string) ([]*heddlev1.Job, string, error) {
		req := proto.CloneOf(first)
		req.PageSize = size
		req.PageToken = token
		res, err := e.Jobs.List(ctx, connect.NewRequest(req))
		if err != nil {
			return nil, "", err
		}
		return res.Msg.GetJobs(), res.Msg.GetNextPageToken(), nil
	}
}

func (p *program) listJobs(ctx context.Context, e *dial.Engine, f *heddlev1.JobFilter, words []string, maxRows int32) error {
	req := &heddlev1.JobServiceListRequest{Filter: f, WithArgs: p.format == output.CSV, ByDue: true, HideInternals: p.hidesInternals()}
	all, nextPageToken, err := readPages(maxRows, pageReaderOf(ctx, e, req))
	if err != nil {
		return err
	}
	defer p.sayIfMoreRows(len(all), nextPageToken)
	if len(all) == 0 {
		defer p.sayIfTakenForKind(words)
	}
	short := p.idShortener(mapped(all, (*heddlev1.Job).GetId))
	args := newArgsTable(all)
	extraColumns := args.names
	hasBatches := slices.ContainsFunc(all, func(j *heddlev1.Job) bool { return j.GetBatchPath() != "" })
	if hasBatches { // it comes last, so that the released columns keep their positions
		extraColumns = append(slices.Clone(extraColumns), "batch")
	}
	return listing[*heddlev1.Job]{
		id: (*heddlev1.Job).GetId, emptyText: "no job matches", optionalColumns: []string{"batch", "at"},
		columns: []output.Column{{Title: "id"}, {Title: "batch", Cut: true}, {Title: "kind", Cut: true}, {Title: "name", Cut: true}, {Title: "state"}, {Title: "at", Cut: true}, {Title: "ended"}, {Title: "error", Cut: true}, {Title: "arguments", Cut: true}},
		tableRow: func(j *heddlev1.Job) []string {
			failure := cmp.Or(j.GetStuck().GetError(), j.GetError(), j.GetStanding().GetError())
			return []string{short(j.GetId()), j.GetBatchPath(), builtin.ShownKind(j.GetKind()), cmp.Or(j.GetName(), j.GetUnique()), stateText(j), p.waitingAtText(j.GetStanding()), p.agoText(j.GetFinishedAt()), flow.ShownError(failure), jobSummary(j)}
		},
		csvColumns: "id,workflow,name,kind,queue,state,attempts,created,ended,error,unique,key,tenant,uses,tags", extraCSVColumns: extraColumns,
		csvRow: func(j *heddlev1.Job) []string {
			cells := append([]string{
				j.GetId(), j.GetWorkflow(), j.GetName(), j.GetKind(), j.GetQueue(), stateName(j.GetState()), decimal(j.GetAttempt()),
				utcText(j.GetCreatedAt()), utcText(j.GetFinishedAt()), j.GetError(), cmp.Or(j.GetUnique(), j.GetWorkflowUnique()), j.GetKey(), j.GetTenant(),
				strings.Join(j.GetUses(), ", "), strings.Join(j.GetOptions().GetTags(), ", "),
			}, args.rowOf(j)...)
			if hasBatches {
				cells = append(cells, j.GetBatchPath())
			}
			return cells
		},
	}.print(p, all, &heddlev1.JobServiceListResponse{Jobs: all, NextPageToken: nextPageToken})
}

const countColumns = "total,succeeded,failed,cancelled,skipped"

func countCells(c *heddlev1.Counts) []string {
	return mapped([]int64{c.GetTotal(), c.GetSucceeded(), c.GetFailed(), c.GetCancelled(), c.GetSkipped()}, decimal)
}

func (p *program) listWorkflows(ctx context.Context, e *dial.Engine, f *heddlev1.JobFilter, maxRows int32) error {
	if !proto.Equal(f, &heddlev1.JobFilter{States: f.GetStates(), Name: f.Name, Tag: f.Tag, Unique: f.Unique, From: f.GetFrom(), To: f.GetTo()}) {
		return usageErrorf("--by workflow supports only the search terms name:, tag:, unique: and created:, and --state")
	}
	all, nextPageToken, err := readPages(maxRows, workflowPageReader(ctx, e, &heddlev1.ListRequest{
		States: f.GetStates(), Name: f.GetName(), Tag: f.GetTag(), Unique: f.GetUnique(), From: f.GetFrom(), To: f.GetTo(),
		HideInternals: p.hidesInternals(),
	}))
	if err != nil {
		return err
	}
	defer p.sayIfMoreRows(len(all), nextPageToken)
	return p.workflowListing(all).print(p, all, &heddlev1.ListResponse{Workflows: all, NextPageToken: nextPageToken})
}

func (p *program) workflowListing(all []*heddlev1.Workflow) listing[*heddlev1.Workflow] {
	short := p.idShortener(mapped(all, (*heddlev1.Workflow).GetId))
	return listing[*heddlev1.Workflow]{
		id: (*heddlev1.Workflow).GetId, emptyText: "no workflow matches", optionalColumns: []string{"schedule", "at"},
		columns: []output.Column{{Title: "id"}, {Title: "run", Cut: true}, {Title: "schedule", Cut: true}, {Title: "unique", Cut: true}, {Title: "state"}, {Title: "at", Cut: true}, {Title: "created"}, {Title: "jobs", Spare: true}},
		tableRow: func(w *heddlev1.Workflow) []string {
			state := stateText(w)
			if w.GetPaused() && !hasEnded(w.GetState()) {
				state = "paused"
			}
			if inside := troubledFlowsText(w); inside != "" {
				state += ", " + inside
			}
			return []string{short(w.GetId()), w.GetName(), w.GetSchedule(), w.GetUnique(), state, p.waitingAtText(w.GetStanding()), p.agoText(w.GetCreatedAt()), countsText(currentJobs(w))}
		},
		csvColumns: "id,name,state,created,ended," + countColumns + ",unique,schedule",
		csvRow: func(w *heddlev1.Workflow) []string {
			about := []string{w.GetId(), w.GetName(), stateName(w.GetState()), utcText(w.GetCreatedAt()), utcText(w.GetFinishedAt())}
			return slices.Concat(about, countCells(w.GetJobs()), []string{w.GetUnique(), w.GetSchedule()})
		},
	}
}

func (p *program) listBatches(ctx context.Context, e *dial.Engine, f *heddlev1.JobFilter, maxRows int32) error {
	if !proto.Equal(f, &heddlev1.JobFilter{States: f.GetStates(), Name: f.Name, WorkflowId: f.WorkflowId}) {
		return usageErrorf("--by batch supports only the search terms name: and workflow:, and --state")
	}
	all, nextPageToken, err := readPages(maxRows, func(size int32, token string) ([]*heddlev1.BatchOf, string, error) {
		res, err := e.Batches.List(ctx, connect.NewRequest(&heddlev1.BatchServiceListRequest{
			States: f.GetStates(), Name: f.GetName(), WorkflowId: f.GetWorkflowId(), PageSize: size, PageToken: token,
		}))
		if err != nil {
			return nil, "", err
		}
		return res.Msg.GetBatches(), res.Msg.GetNextPageToken(), nil
	})
	if err != nil {
		return err
	}
	defer p.sayIfMoreRows(len(all), nextPageToken)
	id := func(b *heddlev1.BatchOf) string { return node{b.GetWorkflowId(), b.GetBatch().GetNode()}.String() }
	about := func(b *heddlev1.BatchOf) []string {
		return []string{b.GetWorkflow(), cmp.Or(b.GetBatch().GetPath(), b.GetBatch().GetName())}
	}
	short := p.idShortener(mapped(all, id))
	return listing[*heddlev1.BatchOf]{
		id: id, emptyText: "no batch matches",
		columns: []output.Column{{Title: "id"}, {Title: "workflow", Cut: true}, {Title: "batch", Cut: true}, {Title: "state"}, {Title: "members", Spare: true}},
		tableRow: func(b *heddlev1.BatchOf) []string {
			return slices.Concat([]string{short(id(b))}, about(b), []string{shownState(b.GetBatch().GetState()), countsText(itemsOf(b.GetBatch()))})
		},
		csvColumns: "id,workflow,batch,state," + countColumns,
		csvRow: func(b *heddlev1.BatchOf) []string {
			return slices.Concat([]string{id(b)}, about(b), []string{stateName(b.GetBatch().GetState())}, countCells(b.GetBatch().GetMembers()))
		},
	}.print(p, all, &heddlev1.BatchServiceListResponse{Batches: all, NextPageToken: nextPageToken})
}

func (p *program) listGroups(ctx context.Context, e *dial.Engine, f *heddlev1.JobFilter, by string, maxRows int32) error {
	const maxGroups = 500
	if maxRows < 1 || maxRows > maxGroups {
		return usageErrorf("--rows: %d is not between 1 and %d", maxRows, maxGroups)
	}
	req := &heddlev1.JobServiceGroupsRequest{Filter: f, By: by, Limit: maxRows, HideReplaced: p.hidesInternals()}
	res, err := e.Jobs.Groups(ctx, connect.NewRequest(req))
	if err != nil {
		return err
	}
	all := res.Msg.GetGroups()
	if len(all) == int(maxRows) {
		defer p.say(fmt.Sprintf("these are the %d largest groups; there may be more", maxRows))
	}
	if p.hidesInternals() {
		all = withoutInternalGroups(ctx, e, f, by, all)
	}
	if back := res.Msg.GetSearchedBackTo(); back != nil {
		defer p.say("the engine counted only recent jobs, back to " + when.Show(back.AsTime(), p.now) + "; add search terms to narrow the search")
	}
	return listing[*heddlev1.JobGroup]{
		id: (*heddlev1.JobGroup).GetKey, emptyText: "no job matches", optionalColumns: []string{"its error"},
		columns: []output.Column{{Title: "jobs"}, {Title: by, Cut: true}, {Title: "example"}, {Title: "its error", Cut: true}},
		tableRow: func(g *heddlev1.JobGroup) []string {
			key := g.GetKey()
			if by == "kind" {
				key = builtin.ShownKind(key)
			}
			if by == "call" { // kinds may have calls of one name
				key = cmp.Or(key, "(no call)") + " in " + builtin.ShownKind(g.GetKind())
			}
			exampleError := g.GetExampleError()
			if exampleError == key {
				exampleError = ""
			}
			return []string{english.Number(g.GetJobs()), key, p.shortID(g.GetExample()), flow.ShownError(exampleError)}
		},
		csvColumns: by + ",jobs,example",
		csvRow:     func(g *heddlev1.JobGroup) []string { return []string{g.GetKey(), decimal(g.GetJobs()), g.GetExample()} },
	}.print(p, all, res.Msg)
}
