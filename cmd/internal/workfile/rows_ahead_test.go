package workfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/heddle-io/heddle/sdk/table"
)

func TestRowsAreCheckedConcurrentlyAndOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const total = 10*rowsPerChunk + 1
		errTruncated := errors.New("truncated")
		read := func(yield func(tableRow, error) bool) {
			for n := range total {
				if !yield(tableRow{Row: table.Row{Number: n}}, nil) {
					return
				}
			}
			yield(tableRow{}, errTruncated)
		}
		var checks atomic.Int64
		mayCheck := make(chan struct{})
		check := func(map[string]string) error {
			checks.Add(1)
			<-mayCheck
			return nil
		}
		go func() {
			synctest.Wait()
			if n := checks.Load(); n != chunksAhead+1 {
				t.Errorf("%d checks run at once, want %d", n, chunksAhead+1)
			}
			close(mayCheck)
		}()
		l := listReader{Entry: &Entry{Each: &Each{}}, known: &Known{}}
		next := 0
		for row, err := range l.checkAhead(read, check) {
			isInOrder := err == nil && row.Number == next && row.isCheckedAhead
			if isLast := next == total && errors.Is(err, errTruncated); !isInOrder && !isLast {
				t.Errorf("item %d is row %d, with the error %v", next, row.Number, err)
			}
			next++
		}
		if next != total+1 || checks.Load() != total {
			t.Errorf("%d items and %d checks for %d rows and an error", next, checks.Load(), total)
		}
	})
}

func TestFaultsOfALongListAreInOrder(t *testing.T) {
	lines := []string{"email,name"}
	var want []string
	for line := 2; line < 10*rowsPerChunk; line++ {
		switch line % 300 {
		case 100:
			lines, want = append(lines, fmt.Sprintf("r%d@x.de,", line)), append(want, fmt.Sprintf("line %d: text:", line))
		case 101: // The row before has no job, so this one is no repeat.
			lines = append(lines, fmt.Sprintf("r%d@x.de,R", line-1))
		case 200:
			lines, want = append(lines, "r2@x.de,R"), append(want, fmt.Sprintf(`line %d: the id "r2@x.de" is also on line 2`, line))
		default:
			lines = append(lines, fmt.Sprintf("r%d@x.de,R", line))
		}
	}
	f, err := load(t, list+"{file: p.csv, id: email}", "p.csv", strings.Join(lines, "\n")+"\n")
	if err != nil {
		t.Fatal(err)
	}
	if got := f.Entries[0].Rows.Faults; !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("the faults are %q, want %q", got, want)
	}
}
