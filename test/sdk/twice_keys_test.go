package sdk

import (
	"context"
	"errors"
	"strings"

	heddle "github.com/heddle-io/heddle/sdk"
)

// clientStage is the part of a stage for calls whose errors matter.
type clientStage interface {
	client() (context.Context, *heddle.Client)
}

func (s onEngine) client() (context.Context, *heddle.Client) { return s.ctx, s.c }

func (s *inMemory) client() (context.Context, *heddle.Client) {
	client := s.e.Client()
	s.Cleanup(func() { client.Close() })
	return s.Context(), client
}

// behindOtherWork is a case of a key whose holder has not begun, and has a successor with other work. It submits the
// holder's work with each kind of conflict, and then the successor's work.
func behindOtherWork(isCancelled bool) func(stage, *actor) []string {
	return func(s stage, a *actor) (seen []string) {
		ctx, client := s.client()
		key := a.kind.Name()
		submit := func(name string, o heddle.WorkflowOptions) (id string) {
			o.Unique = key
			wf := heddle.NewWorkflow(name, o)
			wf.Add(a.job("a", heddle.JobOptions{})).Cleanup() // it keeps a cancelled run from ending
			run, err := client.Submit(ctx, wf)
			switch {
			case err == nil:
				seen = append(seen, run.Submitted())
				return run.ID()
			case errors.Is(err, heddle.ErrAlreadyExists):
				_, why, _ := strings.Cut(err.Error(), "(workflow ")
				why, _, _ = strings.Cut(why, " the unique key")
				seen = append(seen, strings.Replace(why, ")", "", 1))
			default:
				seen = append(seen, err.Error())
			}
			return ""
		}
		holder := submit("first", heddle.WorkflowOptions{})
		submit("second", heddle.WorkflowOptions{Headers: map[string]string{"heddle-submitted-by": holder}})
		if isCancelled {
			s.find(key).cancel()
		}
		for _, how := range []heddle.Conflict{heddle.ConflictJoin, heddle.ConflictRefuse, heddle.ConflictRunAgain, heddle.ConflictReplace} {
			submit("first", heddle.WorkflowOptions{OnConflict: how})
		}
		submit("second", heddle.WorkflowOptions{})
		return seen
	}
}

var twiceKeyCases = []twiceCase{
	{"other work waits for a key", behindOtherWork(false),
		"created, waits, joined, first holds, second is waiting for, second is waiting for, first holds | "},
	{"other work waits for the key of a cancelled run", behindOtherWork(true),
		"created, waits, second is waiting for, first holds, second is waiting for, second is waiting for, first holds | "},
}
