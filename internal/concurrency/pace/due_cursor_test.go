package pace

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWholeReadsGetASmallShareOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wholeRead = 100 * time.Millisecond
		const isWhole = -1
		var cursor DueCursor
		wants := func(backlogAge, wantLookBack, wantWholeReadIn time.Duration) {
			t.Helper()
			var lookBack time.Duration = isWhole
			wholeReadIn, err := cursor.Read(func(lookBackUs *int64) (time.Duration, error) {
				if lookBackUs == nil {
					<-time.After(wholeRead)
				} else {
					lookBack = time.Duration(*lookBackUs) * time.Microsecond
				}
				return backlogAge, nil
			})
			if err != nil || lookBack != wantLookBack || wholeReadIn != wantWholeReadIn {
				t.Fatalf("looked back %v, with a whole read in %v; want %v and %v: %v", lookBack, wholeReadIn, wantLookBack, wantWholeReadIn, err)
			}
		}
		const pause = wholeReadFactor * wholeRead
		wants(time.Hour, isWhole, 0)
		wants(0, time.Hour+dueMargin+wholeRead, pause) // the backlog stays in sight
		wants(0, dueMargin, pause)
		<-time.After(time.Second)
		wants(0, dueMargin+time.Second, pause-time.Second)
		<-time.After(pause - time.Second)
		wants(0, isWhole, 0)
	})
}
