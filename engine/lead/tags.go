package lead

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/protocol/ability"
)

const (
	// tagsInterval is how often the leader checks whether a member runs a release without the index of tags. The check
	// does no I/O.
	tagsInterval = time.Second
	// tagsPause is the pause between two pages of jobs, which leaves the database to other work.
	tagsPause = 50 * time.Millisecond
)

// indexTags adds the jobs that engines of earlier releases have stored to the index of tags. It begins again whenever such
// an engine has been a member.
func (l *Leader) indexTags(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "index of tags").asChore()
	complete := false   // the index has all jobs
	distrusted := false // the database knows that the index may lack any job
	for {
		pause := tagsInterval
		failed, stop := loop.try(ctx, func() (err error) {
			hasOldMember := l.checkMembersAtLevel(ability.Oldest, "the index of tags") != nil
			switch {
			case hasOldMember && !distrusted:
				err = l.store.DistrustTags(ctx)
				complete = false
				distrusted = err == nil
			case !hasOldMember && !complete:
				complete, err = l.store.IndexTags(ctx)
				distrusted = false
				pause = tagsPause
			}
			return err
		})
		if stop || !failed && !pace.Wait(ctx, nil, pause) {
			return
		}
	}
}
