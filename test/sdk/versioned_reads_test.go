package sdk

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"strings"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// wholeRefund is a type from before a release has added the field Cents, which partialRefundJSON has.
type wholeRefund struct{ Order string }

var partialRefundJSON = json.RawMessage(`{"Order":"7","Cents":250}`)

// knownFields returns the arguments of Versioned. Only the second release lists Cents.
func (s *scene) knownFields() []string { return []string{"Cents"}[:s.release.Load()] }

// declinesCents waits until the engine has stored a decline for a job of a kind.
func (s *scene) declinesCents(kind string) {
	s.t.Helper()
	s.until("a decline", func() bool {
		for job, err := range s.c.Jobs(s.ctx, heddle.JobFilter{Kind: kind}) {
			s.ok(err)
			return strings.HasPrefix(job.Error, `waits for newer code: this worker does not know the field "Cents"`)
		}
		return false
	})
	if failures := s.failures.String(); failures != "" {
		s.t.Errorf("OnFailure was called: %s", failures)
	}
}

// refundSources has versioned declarations, and finished runs whose results have an unknown field.
type refundSources struct {
	job             heddle.Kind[heddle.None, wholeRefund]
	flow            heddle.FlowKind[heddle.None, wholeRefund]
	signal          heddle.Signal[wholeRefund]
	graph, loneFlow *heddle.Run
}

func (s *scene) runRefundSources() (r refundSources) {
	name := s.name + ".source"
	job, flow := heddle.NewKind[heddle.None, json.RawMessage](name), heddle.NewFlowKind[heddle.None, json.RawMessage](name)
	signal := heddle.NewSignal[json.RawMessage](name)
	s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		job.Handle(w, func(context.Context, heddle.None) (json.RawMessage, error) { return partialRefundJSON, nil })
		flow.Handle(w, func(*heddle.Flow, heddle.None) (json.RawMessage, error) { return partialRefundJSON, nil })
	})
	wf := heddle.NewWorkflow(name)
	wf.Batch("jobs").Add(job.Job(heddle.None{}, heddle.JobOptions{Name: "one"}))
	wf.Batch("flows").Add(flow.Job(heddle.None{}, heddle.JobOptions{Name: "one"}))
	wf.Add(signal.Wait(0, heddle.JobOptions{Name: "signal"}))
	r.graph, r.loneFlow = s.submit(wf), s.submit(flow.Job(heddle.None{}))
	s.ok(signal.Send(s.ctx, r.graph, "signal", partialRefundJSON))
	s.ends(r.graph, heddle.Succeeded)
	s.ends(r.loneFlow, heddle.Succeeded)
	r.job, r.flow = heddle.NewKind[heddle.None, wholeRefund](name), heddle.NewFlowKind[heddle.None, wholeRefund](name)
	r.signal = heddle.NewSignal[wholeRefund](name)
	return r
}

func (r refundSources) versioned(known []string) refundSources {
	r.job, r.flow, r.signal = r.job.Versioned(known...), r.flow.Versioned(known...), r.signal.Versioned(known...)
	return r
}

// These are the reads that need a client. TestEveryReadDeclinesWhatItDoesNotKnow has the others.
func TestReadsOfOtherRunsDeclineOnlyInHandlers(t *testing.T) {
	first := func(members iter.Seq2[heddle.Member[wholeRefund], error]) error {
		for _, err := range members {
			return err
		}
		return errors.New("the batch is empty")
	}
	cases := map[string]func(*scene){}
	for name, read := range map[string]func(ctx context.Context, r refundSources) error{
		"Kind.ResultOf": func(ctx context.Context, r refundSources) error {
			return errorOf(r.job.ResultOf(ctx, r.graph, "jobs/one"))
		},
		"Kind.ResultsOf":    func(ctx context.Context, r refundSources) error { return first(r.job.ResultsOf(ctx, r.graph, "jobs")) },
		"Kind.AllResultsOf": func(ctx context.Context, r refundSources) error { return first(r.job.AllResultsOf(ctx, r.graph, "")) },
		"FlowKind.ResultOf": func(ctx context.Context, r refundSources) error {
			return errorOf(r.flow.ResultOf(ctx, r.graph, "flows/one"))
		},
		"ResultOf a lone flow": func(ctx context.Context, r refundSources) error { return errorOf(r.flow.ResultOf(ctx, r.loneFlow, "")) },
		"FlowKind.ResultsOf": func(ctx context.Context, r refundSources) error {
			return first(r.flow.ResultsOf(ctx, r.graph, "flows"))
		},
		"FlowKind.AllResultsOf": func(ctx context.Context, r refundSources) error { return first(r.flow.AllResultsOf(ctx, r.graph, "")) },
		"Signal.ResultOf": func(ctx context.Context, r refundSources) error {
			return errorOf(r.signal.ResultOf(ctx, r.graph, "signal"))
		},
	} {
		cases[name] = func(s *scene) {
			sources := s.runRefundSources()
			s.ok(read(s.ctx, sources.versioned(nil)))

			s.inJob = func(ctx context.Context, _ string) error { return read(ctx, sources.versioned(s.knownFields())) }
			s.serve(func(*heddle.Flow, int) (int, error) { return 0, nil })
			run := s.submit(s.job.Job("read", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}}))
			s.declinesCents(s.job.Name())
			s.release.Add(1)
			s.endsWith(run, heddle.Succeeded, "read")
		}
	}
	playScenes(t, cases)
}

// One round finds a known message and an unknown one. The first gets its reply at once, and the second after the deploy.
func TestADeclinedMessageKeepsEarlierReplies(t *testing.T) {
	play := func(s *scene) {
		raw := heddle.NewSignal[json.RawMessage]("refund")
		run := s.submit(s.flow.Job(0))
		s.ok(raw.Post(s.ctx, run, json.RawMessage(`{"Order":"6"}`), heddle.PostOptions{ID: "known"}))
		s.ok(raw.Post(s.ctx, run, partialRefundJSON, heddle.PostOptions{ID: "unknown"}))
		s.serve(func(f *heddle.Flow, _ int) (int, error) {
			for turn := range 2 {
				heddle.NewSignal[wholeRefund]("refund").Versioned(s.knownFields()...).Receive(f)
				f.Reply(turn, nil)
			}
			return 0, nil
		})
		s.ok(raw.Post(s.ctx, run, nil, withReply("known")))
		s.declinesCents("flow:" + s.name)
		s.until("the status to show the decline", func() bool {
			stuck := must(run.Get(s.ctx)).Stuck
			return stuck != nil && stuck.Declined
		})
		s.release.Add(1)
		s.ok(raw.Post(s.ctx, run, nil, withReply("unknown")))
		s.ends(run, heddle.Succeeded)
	}
	playScenes(t, map[string]func(*scene){"in the first round": play})
}
