package workfile

import (
	"iter"
	"sync"
)

// A list is read at most chunksAhead chunks ahead of the row that is being judged.
const (
	rowsPerChunk = 128
	chunksAhead  = 4
)

// listRow is a row of a recipient list.
type listRow struct {
	tableRow
	// used has the cells that placeholders name.
	used map[string]string
	// If isCheckedAhead is set, checkErr is the result of Entry.check.
	isCheckedAhead bool
	checkErr       error
}

// rowChunk is some consecutive rows, which one goroutine checks.
type rowChunk struct {
	rows     []listRow
	checking sync.WaitGroup
	panicked any // the value of a panic in the check, which must fail only the reader's job
}

// checkAhead yields the rows of a table in their order, and then its error. Meanwhile, other goroutines call check with the
// cells of the rows that follow. That is most of the work, and the only part that does not depend on earlier rows.
func (l *listReader) checkAhead(table iter.Seq2[tableRow, error], check func(used map[string]string) error) iter.Seq2[listRow, error] {
	return func(yield func(listRow, error) bool) {
		var started []*rowChunk
		defer func() {
			for _, chunk := range started {
				chunk.checking.Wait()
			}
		}()
		yieldAllBut := func(chunks int) bool {
			for ; len(started) > chunks; started = started[1:] {
				started[0].checking.Wait()
				if started[0].panicked != nil {
					panic(started[0].panicked)
				}
				for _, row := range started[0].rows {
					if !yield(row, nil) {
						return false
					}
				}
			}
			return true
		}
		var gathered []listRow
		var readErr error
		for from, err := range table {
			readErr = err
			if err != nil {
				break
			}
			gathered = append(gathered, listRow{tableRow: from, used: l.usedCells(from), isCheckedAhead: l.isWorthCheckingAhead(from)})
			if len(gathered) < rowsPerChunk {
				continue
			}
			started, gathered = append(started, startChunk(gathered, check)), make([]listRow, 0, rowsPerChunk)
			if !yieldAllBut(chunksAhead) {
				return
			}
		}
		started = append(started, startChunk(gathered, check))
		if yieldAllBut(0) && readErr != nil {
			yield(listRow{}, readErr)
		}
	}
}

func startChunk(rows []listRow, check func(used map[string]string) error) *rowChunk {
	chunk := &rowChunk{rows: rows}
	chunk.checking.Go(func() {
		defer func() { chunk.panicked = recover() }()
		for i := range rows {
			if row := &rows[i]; row.isCheckedAhead {
				row.checkErr = check(row.used)
			}
		}
	})
	return chunk
}

// isWorthCheckingAhead reports whether a row probably needs the check. If some rows are known, most are. A row's files may be
// read only once it is clear that the row gets a job.
func (l *listReader) isWorthCheckingAhead(from tableRow) bool {
	if l.known.jobs != nil || l.known.hasID != nil || len(l.rowFiles) > 0 {
		return false
	}
	why, _ := whyNotKept(l.Each.where, from) // judge reports the error
	return why == ""
}
