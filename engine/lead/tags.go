package lead

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// tagsCheck is how often the members' releases are looked at. That needs no statement.
	tagsCheck = time.Second
	// tagsPause leaves the database to others between two parts of the history.
	tagsPause = 50 * time.Millisecond
)

// mayTag answers nil if every leader will know the tags of workflows.
func (w *Leader) mayTag(ctx context.Context) error {
	return w.mayUse(ctx, fsm.AbilitiesTags, "tags of workflows")
}

// indexTags adds the jobs that engines of earlier releases have stored to the index of tags. It begins again whenever such
// an engine has been a member.
func (w *Leader) indexTags(ctx context.Context) {
	loop := w.begin(ctx, "index of tags").asChore()
	for complete, distrusted := false, false; ; {
		pause := tagsCheck
		again, stop := loop.try(ctx, func() (err error) {
			switch mixed := w.allHave(fsm.AbilitiesTags, "the index of tags") != nil; {
			case mixed && !distrusted:
				err = w.store.DistrustTags(ctx)
				complete, distrusted = false, err == nil
			case !mixed && !complete:
				complete, err = w.store.IndexTags(ctx)
				distrusted, pause = false, tagsPause
			}
			return err
		})
		if stop || !again && !pace.Wait(ctx, nil, pause) {
			return
		}
	}
}
