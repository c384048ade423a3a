package lead

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5/pgconn"
)

// What comes while one thing is written goes into one transaction, and bad data fails alone.
func TestGatheringSharesWrites(t *testing.T) {
	for _, c := range []struct{ bad, writes int }{{bad: -1, writes: 2}, {bad: 5, writes: 2 + 2*6}} {
		synctest.Test(t, func(t *testing.T) {
			var q sharedWriter[int, int]
			writes, slow := 0, make(chan struct{})
			write := func(asked []int) (answers []int, err error) {
				writes++
				<-slow
				if slices.Contains(asked, c.bad) {
					return nil, &pgconn.PgError{Code: "22021"}
				}
				for _, n := range asked {
					answers = append(answers, -n)
				}
				return answers, nil
			}
			var callers sync.WaitGroup
			for n := range 1 + 64 {
				callers.Go(func() {
					if got, err := q.write(n, 1, write); (err != nil) != (n == c.bad) || err == nil && got != -n {
						t.Errorf("%d got %d, %v", n, got, err)
					}
				})
				synctest.Wait()
			}
			close(slow)
			callers.Wait()
			if writes != c.writes {
				t.Errorf("%d writes, want %d", writes, c.writes)
			}
		})
	}
}
