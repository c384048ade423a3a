package group

import (
	"errors"
	"slices"
	"testing"
)

var (
	errFaulty = errors.New("an item is faulty")
	errDown   = errors.New("the database is down")
)

func isFaulty(err error) bool { return errors.Is(err, errFaulty) }

func TestBisect(t *testing.T) {
	eight := []int{0, 1, 2, 3, 4, 5, 6, 7}
	for name, c := range map[string]struct {
		items, faulty []int
		downAtWrite   int   // the number of the write that fails with errDown
		onFaultyErr   error // what onFaulty returns

		written, found []int
		writes         int
		err            error
	}{
		"no faulty item":     {items: eight, written: eight, writes: 1},
		"one faulty item":    {items: eight, faulty: []int{5}, written: []int{0, 1, 2, 3, 4, 6, 7}, found: []int{5}, writes: 7},
		"only faulty items":  {items: eight[:3], faulty: eight, found: eight[:3], writes: 5},
		"another error":      {items: eight, downAtWrite: 1, writes: 1, err: errDown},
		"an error in a half": {items: eight, faulty: []int{5}, downAtWrite: 2, writes: 2, err: errDown},
		"onFaulty fails":     {items: eight, faulty: []int{1}, onFaultyErr: errDown, written: []int{0}, found: []int{1}, writes: 5, err: errDown},
	} {
		t.Run(name, func(t *testing.T) {
			var written, found []int
			writes := 0
			write := func(items []int) error {
				writes++
				if writes == c.downAtWrite {
					return errDown
				}
				if slices.ContainsFunc(items, func(n int) bool { return slices.Contains(c.faulty, n) }) {
					return errFaulty
				}
				written = append(written, items...)
				return nil
			}
			err := Bisect(c.items, write, isFaulty, func(item int, err error) error {
				if !isFaulty(err) {
					t.Errorf("item %d has the error %v", item, err)
				}
				found = append(found, item)
				return c.onFaultyErr
			})
			if !errors.Is(err, c.err) || writes != c.writes {
				t.Errorf("got %v after %d writes, want %v after %d", err, writes, c.err, c.writes)
			}
			if !slices.Equal(written, c.written) || !slices.Equal(found, c.found) {
				t.Errorf("wrote %v and found %v, want %v and %v", written, found, c.written, c.found)
			}
		})
	}
}

func TestBisectBlamesNobodyInAnEmptyGroup(t *testing.T) {
	err := Bisect(nil, func([]int) error { return errFaulty }, isFaulty, func(int, error) error { return nil })
	if !isFaulty(err) {
		t.Errorf("got %v, want the error of the write", err)
	}
}

// Every flush goes through Bisect, so its callers' closures must stay on the stack.
func TestBisectDoesNotAllocate(t *testing.T) {
	items := []int{1, 2, 3}
	allocs := testing.AllocsPerRun(10, func() {
		calls := 0
		_ = Bisect(items, func([]int) error { calls++; return errFaulty }, isFaulty, func(int, error) error { calls++; return nil })
	})
	if allocs != 0 {
		t.Errorf("%v allocations, want none", allocs)
	}
}
