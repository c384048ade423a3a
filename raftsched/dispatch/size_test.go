package dispatch

import (
	"strings"
	"testing"
)

// No answer exceeds what a gRPC client takes, and the job that did not fit comes next.
func TestAnswerEndsBeforeTheJobThatDoesNotFit(t *testing.T) {
	const stock = 4 << 20
	for name, fill := range map[string]func(i int, row *Row){
		"large arguments": func(i int, row *Row) { row.Args = make([]byte, []int{250_000, 1_000_000, 1_000_000}[i%3]) },
		"large options":   func(_ int, row *Row) { row.Opts = make([]byte, 1_500_000) },
		"a larger job":    func(i int, row *Row) { row.ArgsElsewhere = []int32{1024, 2 * stock}[i%2] },
		"the rest of a lease": func(_ int, row *Row) {
			row.Args, row.Name = make([]byte, stock/16-100), strings.Repeat("n", 200)
		},
	} {
		r := newRig(t, Config{})
		rows := r.rows(1, 20)
		for i := range rows {
			fill(i, &rows[i])
		}
		r.ready(rows...)
		for session := uint64(1); len(rows) > 0; session++ {
			r.wait(session, 1000)
			got, size := r.take(1000), 0
			if len(got) == 0 {
				t.Fatalf("%s: %d jobs are left", name, len(rows))
			}
			r.wantRows(got, rows[:len(got)])
			for _, row := range rows[:len(got)] {
				size += len(row.Args) + int(row.ArgsElsewhere) + len(row.Opts) + len(row.Name)
			}
			if len(got) > 1 && size > stock {
				t.Errorf("%s: %d jobs have %d bytes", name, len(got), size)
			}
			rows = rows[len(got):]
		}
	}
}
