package cli

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/thresholds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// An import has a batch with three stages for each file, and a notice. The second stage fails for one file of each page.
const importPages, filesPerPage = 3, 6

var importStages = []string{"download", "transform", "load", "notice"}

// importScene builds imports in all the ways that the manual teaches.
type importScene struct {
	figuresScene
	stages                    map[string]heddle.Kind[int, heddle.None]
	listAll, listPage, addNow heddle.Kind[int, heddle.None]
	flow                      heddle.FlowKind[bool, heddle.None]
	nextPage                  chan struct{} // lets a handler add a page after the first
}

func newImportScene(t *testing.T, limits thresholds.Graphs) *importScene {
	url, api := startEngine(t, func(c *engine.Config) {
		thresholds.Override(c.Postgres, func(set *thresholds.Set) { set.Graphs = limits })
	})
	s := &importScene{
		figuresScene: figuresScene{newRepairSceneAt(t, url), api}, stages: map[string]heddle.Kind[int, heddle.None]{}, nextPage: make(chan struct{}, importPages),
		listAll: heddle.NewKind[int, heddle.None]("list-all"), listPage: heddle.NewKind[int, heddle.None]("list-page"), addNow: heddle.NewKind[int, heddle.None]("add-now"),
		flow: heddle.NewFlowKind[bool, heddle.None]("import"),
	}
	for _, stage := range importStages {
		s.stages[stage] = heddle.NewKind[int, heddle.None](stage)
		s.stages[stage].Do(s.worker, func(_ context.Context, file int) error {
			if stage == "transform" && file%filesPerPage == 4 {
				return errManual
			}
			return nil
		})
	}
	awaitPage := func(page int) {
		if page > 0 {
			select {
			case <-s.nextPage:
			case <-t.Context().Done():
			}
		}
	}
	s.listAll.Do(s.worker, func(ctx context.Context, _ int) error {
		s.addPages(heddle.Then(ctx), 0, importPages)
		return nil
	})
	s.listPage.Do(s.worker, func(ctx context.Context, page int) error {
		awaitPage(page)
		s.addPages(heddle.Then(ctx), page, page+1)
		if page+1 < importPages {
			heddle.Then(ctx).AddFrom(s.listPage.Job(page + 1))
		}
		return nil
	})
	s.addNow.Do(s.worker, func(ctx context.Context, _ int) error {
		for page := range importPages {
			awaitPage(page)
			if err := heddle.AddNow(ctx, fmt.Sprint(page), func(g *heddle.Group) { s.addPages(g, page, page+1) }); err != nil {
				return err
			}
		}
		return nil
	})
	s.flow.Handle(s.worker, func(f *heddle.Flow, isTolerant bool) (heddle.None, error) {
		_, err := f.Batch("files", func(_ context.Context, g *heddle.Group) { s.addPages(g, 0, importPages) }, importOptions(isTolerant)).Get()
		return heddle.None{}, err
	})
	works(t, s.worker)
	return s
}

func importOptions(isTolerant bool) (options heddle.BatchOptions) {
	if isTolerant {
		options.Tolerance = heddle.Count(importPages)
	}
	return options
}

func (s *importScene) addPages(g *heddle.Group, from, to int) {
	for n := from * filesPerPage; n < to*filesPerPage; n++ {
		file := g.Batch(fmt.Sprintf("store-%04d.csv", n))
		downloaded := file.Add(s.stages["download"].Job(n))
		file.Add(s.stages["load"].Job(n)).After(file.Add(s.stages["transform"].Job(n)).After(downloaded))
		g.Add(s.stages["notice"].Job(n))
	}
}

// checkCards compares the cards of an import with the jobs of its first pages, which must have finished.
func (s *importScene) checkCards(id string, pages int, isTolerant, hasStages bool) error {
	graph := responseTo(s.t, s.api.Graph, &heddlev1.GraphRequest{WorkflowId: id, MaxCards: 1000, HideReplaced: true, MergeBatches: true})
	files, red := pages*filesPerPage, pages
	if isTolerant {
		red = 0
	}
	const format = "%d jobs, %d failed, %d red;"
	want := map[string]string{"import": fmt.Sprintf(format, len(importStages)*files, pages, red)}
	if hasStages {
		for _, stage := range importStages {
			want[stage] = fmt.Sprintf(format, files, 0, 0)
		}
		want["transform"] = fmt.Sprintf(format, files, pages, red)
	}
	got, redOnCards := map[string]string{}, 0
	for _, card := range graph.GetCards() {
		jobs := card.GetCurrent().GetJobs()
		cardRed := int(jobs.GetFailed() - card.GetCurrent().GetTolerated())
		figures := fmt.Sprintf(format, jobs.GetTotal(), jobs.GetFailed(), cardRed)
		switch _, isStage := s.stages[card.GetKind()]; {
		case strings.HasPrefix(card.GetKind(), "flow:"):
			if failed := min(red, 1); figures != fmt.Sprintf(format, 1, failed, failed) && pages == importPages {
				return fmt.Errorf("the flow's card has %s", figures)
			}
			continue
		case isStage:
			got[card.GetKind()] += figures
		case card.GetIsBatch() && card.GetLabel() == "import":
			got["import"] += figures
		}
		if !card.GetIsBatch() {
			redOnCards += cardRed
		}
	}
	if !maps.Equal(got, want) || redOnCards != red || (graph.GetMerged() != "batch") != hasStages {
		return fmt.Errorf("the cards, merged by %q, have %v and %d red jobs; want %v and %d", graph.GetMerged(), got, redOnCards, want, red)
	}
	return nil
}

// importWay is a way to fill the batch of an import.
type importWay struct {
	fill func(*importScene, *heddle.Workflow, *heddle.Batch, bool)
	// addPage adds a page to the submitted run. It is nil if all files come at once.
	addPage func(*importScene, *heddle.Run, int)
	isOpen  bool
}

func releasePage(s *importScene, _ *heddle.Run, page int) {
	if page > 0 {
		s.nextPage <- struct{}{}
	}
}

var importWays = map[string]importWay{
	"submitted whole": {fill: func(s *importScene, _ *heddle.Workflow, b *heddle.Batch, _ bool) {
		s.addPages(&b.Group, 0, importPages)
	}},
	"one producer":    {fill: func(s *importScene, _ *heddle.Workflow, b *heddle.Batch, _ bool) { b.AddFrom(s.listAll.Job(0)) }},
	"paged producers": {addPage: releasePage, fill: func(s *importScene, _ *heddle.Workflow, b *heddle.Batch, _ bool) { b.AddFrom(s.listPage.Job(0)) }},
	"paged producers, the first with a name": {addPage: releasePage, fill: func(s *importScene, _ *heddle.Workflow, b *heddle.Batch, _ bool) {
		b.AddFrom(s.listPage.Job(0, heddle.JobOptions{Name: "list"}))
	}},
	"AddNow": {addPage: releasePage, fill: func(s *importScene, _ *heddle.Workflow, b *heddle.Batch, _ bool) { b.AddFrom(s.addNow.Job(0)) }},
	"Append": {isOpen: true, fill: func(*importScene, *heddle.Workflow, *heddle.Batch, bool) {}, addPage: func(s *importScene, run *heddle.Run, page int) {
		err := run.Append(s.t.Context(), "import", func(g *heddle.Group) { s.addPages(g, page, page+1) })
		if err == nil && page+1 == importPages {
			err = run.Seal(s.t.Context(), "import")
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}},
	// The jobs in the flow's batch are on no card. The flow is one job, which fails unless they are tolerated.
	"beside a flow's batch": {addPage: releasePage, fill: func(s *importScene, wf *heddle.Workflow, b *heddle.Batch, isTolerant bool) {
		b.AddFrom(s.listPage.Job(0))
		wf.Add(s.flow.Job(isTolerant))
	}},
}

// run builds an import and checks its cards. If it is not watched, the first look comes when the run has finished.
func (s *importScene) run(name string, isTolerant, isWatched, hasStages bool) (id string) {
	way, options := importWays[name], importOptions(isTolerant)
	options.Open = way.isOpen
	wf := heddle.NewWorkflow("etl")
	way.fill(s, wf, wf.Batch("import", options), isTolerant)
	run, err := s.client.Submit(s.t.Context(), wf)
	if err != nil {
		s.t.Fatal(err)
	}
	for page := 0; way.addPage != nil && page < importPages; page++ {
		way.addPage(s, run, page)
		if isWatched {
			await.NoError(s.t, name+": the cards show the pages so far", func() error { return s.checkCards(run.ID(), page+1, isTolerant, hasStages) })
		}
	}
	if _, err := run.Wait(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	if err := s.checkCards(run.ID(), importPages, isTolerant, hasStages); err != nil {
		s.t.Errorf("%s, tolerant: %v, watched: %v: %v", name, isTolerant, isWatched, err)
	}
	return run.ID()
}

func TestCardsCountAllJobsHoweverTheyWereAdded(t *testing.T) {
	t.Parallel()
	for size, c := range map[string]struct {
		limits    thresholds.Graphs
		hasStages bool
	}{
		"small":            {thresholds.Default().Graphs, true},
		"large":            {thresholds.Graphs{LayoutNodes: 40, StageNodes: 1000, StageLinks: 1000}, true},
		"too many nodes":   {thresholds.Graphs{LayoutNodes: 5, StageNodes: 10, StageLinks: 1000}, false},
		"too many batches": {thresholds.Graphs{LayoutNodes: 5, StageNodes: 1000, StageLinks: 15}, false},
	} {
		t.Run(size, func(t *testing.T) {
			t.Parallel()
			s := newImportScene(t, c.limits)
			for name := range importWays {
				hasStages := c.hasStages || name == "submitted whole" // its cards were stored with it
				s.run(name, true, false, hasStages)
				s.run(name, false, true, hasStages)
			}
		})
	}
}

func TestOtherReadsAgreeWithTheCardsOfALargeRun(t *testing.T) {
	t.Parallel()
	s := newImportScene(t, thresholds.Graphs{LayoutNodes: 10, StageNodes: 1000, StageLinks: 1000})
	id := s.run("one producer", false, false, true)
	s.must("rerun -y " + id) // the first files are replaced
	if _, err := s.client.Run(id).Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.checkCards(id, importPages, false, true); err != nil {
		t.Errorf("after a rerun: %v", err)
	}
	byKind := map[string]*heddlev1.Card{}
	for _, card := range responseTo(t, s.api.Graph, &heddlev1.GraphRequest{WorkflowId: id, MaxCards: 1000, HideReplaced: true, MergeBatches: true}).GetCards() {
		byKind[card.GetKind()] = card
	}
	const files = importPages * filesPerPage
	transform := byKind["transform"]
	members := responseTo(t, s.api.Members, &heddlev1.MembersRequest{WorkflowId: id, MaxCards: 1000, HideReplaced: true, MergeBatches: true, Group: transform.GetGroup()})
	listed := responseTo(t, s.api.Jobs.List, &heddlev1.JobServiceListRequest{Filter: &heddlev1.JobFilter{WorkflowId: &id, Card: new(transform.GetFirstNode()), MergeBatches: true}})
	if len(members.GetJobs()) != files || len(listed.GetJobs()) != files {
		t.Errorf("the stage has %d members, and a list finds %d; want %d", len(members.GetJobs()), len(listed.GetJobs()), files)
	}
	item := responseTo(t, s.api.Graph, &heddlev1.GraphRequest{WorkflowId: id, HideReplaced: true, MergeBatches: true, Batch: transform.GetBatch()})
	if len(item.GetCards()) != 4 {
		t.Errorf("the graph of one file has the cards %v", item.GetCards())
	}
	for _, step := range responseTo(t, s.api.CriticalPath, &heddlev1.CriticalPathRequest{WorkflowId: id, MaxCards: 1000, HideReplaced: true, MergeBatches: true}).GetSteps() {
		if !step.GetIsBatch() && step.GetGroup() != byKind[step.GetKind()].GetGroup() {
			t.Errorf("the step %v of the critical path is on another card than its stage", step)
		}
	}
	retry := &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Retry{Retry: &heddlev1.RetryRequest{WorkflowId: id}}}
	plan := responseTo(t, s.api.Operations.Plan, &heddlev1.OperationServicePlanRequest{Commands: []*heddlev1.PlannedCommand{retry}, MaxCards: 1000, MergeBatches: true}).GetPlans()[0]
	planned := map[int32]int64{}
	for _, card := range plan.GetCards() {
		planned[card.GetGroup()] = card.GetJobs()
	}
	if want := map[int32]int64{transform.GetGroup(): importPages, byKind["load"].GetGroup(): importPages}; !maps.Equal(planned, want) {
		t.Errorf("a retry would run %v by card, want %v", planned, want)
	}
}
