package lead

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// tagsInterval is how often the members' releases are looked at. That needs no statement.
	tagsInterval = time.Second
	// tagsPause leaves the database to others between two parts of the history.
	tagsPause = 50 * time.Millisecond
)

// requireTags answers nil if every leader will know the tags of workflows.
func (l *Leader) requireTags(ctx context.Context) error {
	return l.requireLevel(ctx, fsm.AbilitiesTags, "tags of workflows")
}

// indexTags adds the jobs that engines of earlier releases have stored to the index of tags. It begins again whenever such
// an engine has been a member.
func (l *Leader) indexTags(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "index of tags").asChore()
	for complete, distrusted := false, false; ; {
		pause := tagsInterval
		failed, stop := loop.try(ctx, func() (err error) {
			switch hasOldMember := l.checkMembersAtLevel(fsm.AbilitiesTags, "the index of tags") != nil; {
			case hasOldMember && !distrusted:
				err = l.store.DistrustTags(ctx)
				complete, distrusted = false, err == nil
			case !hasOldMember && !complete:
				complete, err = l.store.IndexTags(ctx)
				distrusted, pause = false, tagsPause
			}
			return err
		})
		if stop || !failed && !pace.Wait(ctx, nil, pause) {
			return
		}
	}
}
