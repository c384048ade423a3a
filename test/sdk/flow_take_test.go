package sdk

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

func TestTakenMessagesStayOpen(t *testing.T) {
	const many = 20 // enough for the worker to cache calls
	beginsAnew := func(path string) func(*scene) {
		return func(s *scene) {
			s.serve(func(f *heddle.Flow, _ int) (int, error) {
				bell.Take(f)
				return 0, s.flow.Again(0)
			})
			var work heddle.Work = s.flow.Job(0)
			if path != "" {
				graph := heddle.NewWorkflow(s.name)
				graph.Add(s.flow.Job(0, heddle.JobOptions{Name: path}))
				work = graph
			}
			s.refuses(heddle.ErrNoResult, bell.Post(s.ctx, s.submit(work), 1, heddle.PostOptions{Path: path, Reply: new(int)}))
		}
	}
	playScenes(t, map[string]func(*scene){
		"until Again":            beginsAnew(""),
		"until Again in a graph": beginsAnew("inner"),
		"until their replies, or the end": func(s *scene) {
			run := s.start(func(f *heddle.Flow) error {
				var open []*heddle.Message[int]
				for f.First("next", bell, item) == bell {
					m := bell.Take(f)
					if m.Value == many {
						m.Reply(0, nil)
					}
					open = append(open, m)
				}
				for _, m := range slices.Backward(open[1:]) {
					if m.Value%2 == 1 {
						m.Reply(nil, errCardDeclined)
					}
					m.Reply(10*m.Value, s.do(f, fmt.Sprint(m.Value)))
				}
				return nil
			})
			for n := range many {
				s.ok(bell.Post(s.ctx, run, n, heddle.PostOptions{ID: fmt.Sprint(n)}))
			}
			s.ok(bell.Post(s.ctx, run, many, withReply("last")))
			e := &flowEngine{ctx: s.ctx, url: s.addr}
			told, _ := e.call(s.t, "WorkflowService/Post", fmt.Sprintf(`{"workflowId": %q, "signal": %q, "id": "0", "wait": "0.001s"}`, run.ID(), bell.Name()))
			shown, _ := e.call(s.t, "FlowService/Get", fmt.Sprintf(`{"id": "%s/1"}`, run.ID()))
			if !strings.Contains(told, "MESSAGE_STATE_RECEIVED") || strings.Count(shown, "MESSAGE_STATE_RECEIVED") != many {
				s.t.Errorf("the first sender is told %s, and the page gets %s", told, shown)
			}
			s.ok(item.Post(s.ctx, run, "decide"))
			for n := 1; n < many; n++ {
				var reply int
				err := bell.Post(s.ctx, run, n, heddle.PostOptions{ID: fmt.Sprint(n), Reply: &reply})
				if n%2 == 1 {
					s.refuses(heddle.ErrRejected, err)
				} else if err != nil || reply != 10*n {
					s.t.Errorf("the reply to %d is %d, %v", n, reply, err)
				}
			}
			s.refuses(heddle.ErrNoResult, bell.Post(s.ctx, run, 0, withReply("0")))
			s.ends(run, heddle.Succeeded)
		},
	})
}
