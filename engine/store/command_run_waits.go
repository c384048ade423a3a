package store

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/targets"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// NewTargetWatcher returns a watcher for the waits for other runs in this database.
func (s *Store) NewTargetWatcher(writer targets.Writer) *targets.Watcher {
	return targets.NewWatcher(s.urgentPool, writer)
}

// UpdateRunWaits stores decisions that end no wait. It locks no workflow.
func (s *Store) UpdateRunWaits(ctx context.Context, reign model.Reign, decisions []targets.Decision) error {
	updates := targets.Updates(decisions)
	if len(updates.Ids) == 0 {
		return nil
	}
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return err
	}
	defer tx.close()
	tx.queueRunWaitUpdates(updates)
	return tx.commit(ctx)
}

func (tx *pipelinedTx) queueRunWaitUpdates(p db.UpdateRunWaitsParams) {
	tx.queue(db.UpdateRunWaitsSQL, p.Ids, p.Nodes, p.Lives, p.Opens, p.Founds, p.Targets, p.DueAts, p.SoughtSinces)
}

// DeliverEnds ends those of the waits that are released and whose targets have ended. It locks the workflows of the
// waits, and then reads the targets without locking them. So runs that wait for each other cannot cause a deadlock.
func (s *Store) DeliverEnds(ctx context.Context, reign model.Reign, jobs []uid.Job) ([]targets.Decision, model.Effects, error) {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return nil, model.Effects{}, err
	}
	defer tx.close()
	graphs, _, err := s.lockJobs(ctx, tx, jobs)
	if err != nil {
		return nil, model.Effects{}, err
	}
	waits, err := targets.ReadWithResults(ctx, tx.queries(), jobs)
	if err != nil {
		return nil, model.Effects{}, err
	}
	decisions, err := targets.Decide(ctx, tx.queries(), waits)
	if err != nil {
		return nil, model.Effects{}, err
	}
	if err := graphs.decideEndsOfWaits(ctx, tx, decisions); err != nil {
		return nil, model.Effects{}, err
	}
	writer := &decisionWriter{}
	for _, g := range graphs.sorted() {
		writer.addDecision(g)
	}
	writer.queue(tx)
	graphs.queueAnswersOfWaits(tx, decisions)
	tx.queueRunWaitUpdates(targets.Updates(decisions))
	if err := tx.commit(ctx); err != nil {
		return nil, model.Effects{}, err
	}
	return decisions, writer.effects.build(), nil
}

// decideEndsOfWaits has the rules decide what follows from the ends of waits.
func (graphs *graphSet) decideEndsOfWaits(ctx context.Context, tx *pipelinedTx, decisions []targets.Decision) error {
	for i := range decisions {
		if d := &decisions[i]; d.Outcome != 0 {
			g := graphs.get(d.WorkflowID)
			g.events = append(g.events, dag.Event{Kind: dag.Report, Node: dag.ID(d.Node), Outcome: d.Outcome})
		}
	}
	refused, err := graphs.decide(ctx, tx, nil)
	if err != nil {
		return err
	}
	for id := range refused {
		if err := graphs.decideWithoutWithdrawnWaits(ctx, tx, graphs.get(id)); err != nil {
			return err
		}
	}
	return nil
}

// decideWithoutWithdrawnWaits decides the events of a graph one after the other, and drops those of waits that have ended by
// then. The rules refuse these, as when two waits lead to a node that needs only one of them.
func (graphs *graphSet) decideWithoutWithdrawnWaits(ctx context.Context, tx *pipelinedTx, g *graph) error {
	alone := &graphSet{byID: map[uid.Workflow]*graph{g.id: g}, cascadeLimit: graphs.cascadeLimit}
	events := g.events
	g.events = nil
	for _, event := range events {
		if slices.ContainsFunc(g.decision.Changes, func(c dag.Change) bool { return c.Node.ID == event.Node && c.Ended }) {
			continue
		}
		g.events = append(g.events, event)
		g.decided = false
		if err := alone.decideOne(ctx, tx, g.id, nil); err != nil {
			return err
		}
	}
	return nil
}

// queueAnswersOfWaits queues the writes of the results and errors of the waits that their targets have ended.
func (graphs *graphSet) queueAnswersOfWaits(tx *pipelinedTx, decisions []targets.Decision) {
	var results Results
	var failed db.SetErrorsWithCodesParams
	for i := range decisions {
		d := &decisions[i]
		isItsEnd := func(e dag.Event) bool { return e.Node == dag.ID(d.Node) }
		switch {
		case !slices.ContainsFunc(graphs.get(d.WorkflowID).events, isItsEnd):
		case d.Error != "":
			failed.Ids = append(failed.Ids, d.WorkflowID)
			failed.Nodes = append(failed.Nodes, d.Node)
			failed.Errors = append(failed.Errors, d.Error)
			failed.ErrorCodes = append(failed.ErrorCodes, string(d.ErrorCodes))
		case len(d.Result) > 0:
			results.Add(d.Job(), d.Result)
		}
	}
	if len(failed.Ids) > 0 {
		tx.queue(db.SetErrorsWithCodesSQL, failed.Ids, failed.Nodes, failed.Errors, failed.ErrorCodes)
	}
	queueGenerated(tx, results.Write)
}
