// Package doubts finds the failed and cancelled emails that may have been delivered, and other work that is risky to repeat.
// It starts no goroutine.
package doubts

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/uid"
)

// lossPatterns match the codes and the texts of errors after which nobody knows what an attempt has done.
var lossPatterns = []string{"%" + errcode.Lost + "%", "%the worker %was lost%", "%" + errtext.LostAttempt + "%"}

// Search is a list of the places in which to look.
type Search struct {
	// ranges has the jobs that are retried themselves.
	ranges ranges
	// scopes has, by run, the nodes whose contents run again. The emails in those can have any number.
	scopes map[uid.Workflow]*scopes
}

// AddRange adds the jobs of a run from first to last. For a flow, that covers its failed steps, but not its child jobs.
func (s *Search) AddRange(run uid.Workflow, first, last dag.ID) { s.ranges.add(run, first, last) }

// Find returns the jobs in those places whose emails may have been delivered, in order. For a step, it returns the flow.
func (s *Search) Find(ctx context.Context, q *db.Queries) ([]uid.Job, error) {
	return s.find(ctx, q, func(r *ranges) ([]email, error) { return r.findEmails(ctx, q) })
}

// find returns those of the candidates that are in the places of the search.
func (s *Search) find(ctx context.Context, q *db.Queries, candidatesIn func(*ranges) ([]email, error)) ([]uid.Job, error) {
	emails, err := candidatesIn(&s.ranges)
	if err != nil {
		return nil, err
	}
	emails = slices.DeleteFunc(emails, func(e email) bool { return e.isUsed })
	inScopes, enclosing, err := s.findInScopes(ctx, q, candidatesIn)
	if err != nil {
		return nil, err
	}
	found := map[uid.Job]bool{}
	for _, e := range append(emails, inScopes...) {
		if e.isStep || !enclosing[e.job] { // the error of a flow may only repeat that of an email inside it
			found[e.job] = true
		}
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b uid.Job) int {
		return cmp.Or(uid.Compare(a.Workflow, b.Workflow), cmp.Compare(a.Node, b.Node))
	}), nil
}

// email is a job, or a step of a flow, whose email may have been delivered.
type email struct {
	job    uid.Job // for a step, its flow
	isStep bool
	// The rest is only for steps. isUsed says that the flow has acted on the failure.
	place  int32
	isUsed bool
}

// ranges are ranges of nodes, as the arguments of a query.
type ranges struct {
	ids      []uid.Workflow
	los, his []int32
}

// add joins a range with the previous one, if it begins inside that or directly after it.
func (r *ranges) add(run uid.Workflow, first, last dag.ID) {
	lo, hi := int32(first), int32(last)
	if i := len(r.ids) - 1; i >= 0 && r.ids[i] == run && r.los[i] <= lo && lo-1 <= r.his[i] {
		r.his[i] = max(r.his[i], hi)
		return
	}
	r.ids, r.los, r.his = append(r.ids, run), append(r.los, lo), append(r.his, hi)
}

// addSpans adds spans that may overlap. It sorts them.
func (r *ranges) addSpans(run uid.Workflow, spans []dag.Span) {
	slices.SortFunc(spans, func(a, b dag.Span) int { return cmp.Compare(a.From, b.From) })
	for _, span := range spans {
		r.add(run, span.From, span.To)
	}
}

func (r *ranges) findEmails(ctx context.Context, q *db.Queries) (emails []email, err error) {
	if len(r.ids) == 0 {
		return nil, nil
	}
	params := db.EmailsInDoubtParams{Ids: r.ids, Los: r.los, His: r.his, Phrase: errcode.MayHaveBeenDelivered, LossPatterns: lossPatterns}
	params.First, params.Last = tables.BoundsOf(r.ids)
	jobs, err := q.EmailsInDoubt(ctx, params)
	if err != nil {
		return nil, err
	}
	for _, row := range jobs {
		for _, node := range row.Nodes {
			emails = append(emails, email{job: uid.Job{Workflow: row.ID, Node: node}})
		}
	}
	steps, err := q.StepsWithPhrase(ctx, db.StepsWithPhraseParams{Ids: r.ids, Los: r.los, His: r.his, Phrase: []byte(errcode.MayHaveBeenDelivered)})
	for _, row := range steps {
		for i, body := range row.Bodies {
			call, _ := tables.DecodeCall(body, nil) // a damaged call counts as one that has succeeded
			if call.GetOutcome() == heddlev1.Outcome_OUTCOME_FAILED {
				emails = append(emails, email{job: uid.Job{Workflow: row.ID, Node: row.Flows[i]}, isStep: true, place: row.Places[i], isUsed: call.GetUsed()})
			}
		}
	}
	return emails, err
}
