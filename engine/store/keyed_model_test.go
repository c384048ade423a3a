package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// keyModel is what should become of one unique key, in the simplest words.
type keyModel struct {
	holder, next uid.Workflow // the zero id: none
	runs         map[uid.Workflow]*modelRun
	answers      map[uid.Workflow]uid.Workflow // of submissions: their runs
	sent         map[uid.Workflow]model.Submission
}

type modelRun struct {
	ended, started, cancelled bool
	ready                     []dispatch.Row
}

// submit returns the run that is expected; the zero id: it is refused.
func (m *keyModel) submit(id uid.Workflow, how heddlev1.OnConflict) (run uid.Workflow, word string) {
	if run, before := m.answers[id]; before {
		return run, ""
	}
	none := uid.Workflow{}
	switch {
	case m.holder == none:
		m.holder = id
		return id, model.HowCreated
	case how == refuses:
		return none, ""
	case how == joins, how == replaces && m.runs[m.holder].started:
		return m.holder, model.HowJoined
	}
	if m.next == none {
		m.next = uid.Workflow{1} // the engine chooses its id
	}
	run = m.next
	if how == replaces {
		m.runs[m.holder].cancelled = true
		m.end(m.holder)
		return run, model.HowReplaced
	}
	return run, model.HowWaits
}

func (m *keyModel) end(run uid.Workflow) {
	m.runs[run].ended, m.runs[run].ready = true, nil
	if m.holder == run {
		m.holder, m.next = m.next, uid.Workflow{}
	}
}

// Whatever is done one after the other, every submission is led to the run that the
// model names, and a run goes on again only if its key is free.
func TestKeysAsTheModelHasThem(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	s.Keys.Replace = func(ctx context.Context, holder uid.Workflow, sub *model.Submission) (uid.Workflow, error) {
		run, _, err := s.Store.Replace(ctx, reign, holder, sub, nil)
		return run, err
	}
	round := 0
	check(t, func(rt *rapid.T) {
		round++
		key := fmt.Sprint("key ", round)
		m := &keyModel{runs: map[uid.Workflow]*modelRun{}, answers: map[uid.Workflow]uid.Workflow{}, sent: map[uid.Workflow]model.Submission{}}
		graph := rapid.Bool().Draw(rt, "graph")
		change := func(*heddlev1.Submission) {}
		if graph {
			change = graphWith("a", "b")
		}
		send := func(sub model.Submission) {
			again := m.answers[sub.ID] != uid.Workflow{}
			want, word := m.submit(sub.ID, sub.Unique.Conflict)
			out := s.Submit(context.Background(), []model.Submission{sub})[0]
			if want == (uid.Workflow{1}) {
				want = out.Run
				if m.holder == (uid.Workflow{1}) {
					m.holder = want
				} else {
					m.next = want
				}
			}
			switch {
			case want == uid.Workflow{}:
				if !errors.Is(out.Err, model.ErrKeyTaken) {
					rt.Fatalf("not refused: %+v", out)
				}
				return
			case out.Err != nil || out.Run != want || !again && out.How != word:
				rt.Fatalf("%s: %+v, want %s by %s", sub.ID, out, word, want)
			}
			m.answers[sub.ID], m.sent[sub.ID] = want, sub
			if out.Created {
				m.runs[sub.ID] = &modelRun{ready: out.Ready}
			}
		}
		settle := func() { // the inbox has those that waited
			for _, done := range importAll(t, s) {
				if done.Err != nil || done.ID != m.holder {
					rt.Fatalf("%+v came from the inbox, want %s", done, m.holder)
				}
				m.runs[done.ID] = &modelRun{ready: done.Ready}
			}
		}
		pick := func(which func(*modelRun) bool) uid.Workflow {
			var some []uid.Workflow
			for id, r := range m.runs {
				if which(r) {
					some = append(some, id)
				}
			}
			if len(some) == 0 {
				rt.Skip("there is none")
			}
			slices.SortFunc(some, uid.Compare)
			return some[rapid.IntRange(0, len(some)-1).Draw(rt, "run")]
		}
		open, ended := func(r *modelRun) bool { return !r.ended }, func(r *modelRun) bool { return r.ended }
		// again has a run go on if the model allows it.
		again := func(run uid.Workflow, eff model.Effects, err error) {
			free := m.holder == uid.Workflow{}
			if !free && !errors.Is(err, model.ErrRefused) || free && err != nil {
				rt.Fatalf("%s goes on again beside %s: %v", run, m.holder, err)
			}
			if free {
				m.holder = run
				m.runs[run].ended, m.runs[run].cancelled, m.runs[run].ready = false, false, eff.Ready
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"": func(rt *rapid.T) {
				settle()
				run, holds, err := s.Keys.Find(context.Background(), key)
				if (m.holder != uid.Workflow{}) != holds || holds && run != m.holder || err != nil && !errors.Is(err, model.ErrNotFound) {
					rt.Fatalf("%s holds the key: %v, %v, want %s", run, holds, err, m.holder)
				}
			},
			"submit": func(rt *rapid.T) {
				how := rapid.SampledFrom([]heddlev1.OnConflict{joins, refuses, replaces, runAgain}).Draw(rt, "conflict")
				send(keyedJob(t, key, how, change))
			},
			"repeat": func(rt *rapid.T) {
				if len(m.sent) == 0 {
					rt.Skip("nothing was sent")
				}
				ids := make([]uid.Workflow, 0, len(m.sent))
				for id := range m.sent {
					ids = append(ids, id)
				}
				slices.SortFunc(ids, uid.Compare)
				send(m.sent[ids[rapid.IntRange(0, len(ids)-1).Draw(rt, "submission")]])
			},
			"fail": func(rt *rapid.T) {
				run := pick(open)
				var items []model.Finish
				for _, row := range m.runs[run].ready {
					items = append(items, finish(row, model.EndFailed))
				}
				mustFlush(t, s, reign, items...)
				m.runs[run].started = true
				m.end(run)
			},
			"cancel": func(rt *rapid.T) {
				run := pick(open)
				if _, err := s.Cancel(context.Background(), reign, run, dag.Root, true, nil); err != nil {
					rt.Fatal(err)
				}
				m.runs[run].cancelled = true
				m.end(run)
			},
			"retry": func(rt *rapid.T) {
				run := pick(ended)
				_, eff, err := s.Retry(context.Background(), reign, run, model.Retry{}, nil)
				again(run, eff, err)
			},
			"append": func(rt *rapid.T) {
				run := pick(func(r *modelRun) bool { return r.ended && !r.cancelled }) // nothing is added to those
				_, _, _, eff, err := s.Append(context.Background(), AppendRequest{Reign: &reign, ID: run, Chunk: model.Chunk{Nodes: []model.NewNode{job("more")}}})
				again(run, eff, err)
				m.runs[run].started = true
			},
			"delete": func(rt *rapid.T) {
				run := pick(ended)
				if err := s.Delete(context.Background(), run); err != nil {
					rt.Fatal(err)
				}
				delete(m.runs, run)
				for id, of := range m.answers {
					if of == run {
						delete(m.answers, id)
						delete(m.sent, id)
					}
				}
			},
		})
		for id, r := range m.runs {
			if !r.ended {
				if _, err := s.Cancel(context.Background(), reign, id, dag.Root, true, nil); err != nil {
					rt.Fatal(err)
				}
				m.end(id)
				settle()
			}
		}
	})
}
