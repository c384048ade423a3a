package store

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
)

func loneJobs(n int) []model.Submission {
	subs := make([]model.Submission, n)
	for i := range subs {
		subs[i] = lone("noop")
	}
	return subs
}

// Each way of writing a submission stores its author in the same transaction, and a repeat adds nobody.
func TestSubmittersAreStoredWithTheirRuns(t *testing.T) {
	s := openStore(t)
	repeat, keyed := lone("noop"), lone("noop")
	repeat.Repeat = true
	keyed.Unique = &model.Unique{Key: "order-7"}
	for name, subs := range map[string][]model.Submission{
		"few": loneJobs(2), "many": loneJobs(2 * create.MinRowsForCopy), "graph": {graphOf([]model.NewNode{job("a")})}, "repeat": {repeat}, "keyed": {keyed},
	} {
		s.Submit(access.With(t.Context(), access.Caller{Name: name}), subs)
		together := queryInt(t, s, `SELECT count(*) FROM audit_trail t JOIN jobs j ON j.workflow_id = ANY(t.runs) AND j.xmin = t.xmin WHERE t.author = $1`, name)
		if together != int64(len(subs)) {
			t.Errorf("%s: %d of %d runs were written together with their entry", name, together, len(subs))
		}
		other := access.With(t.Context(), access.Caller{Name: "other"})
		s.Submit(other, subs)
		end(t, s, subs[0].ID, 1, dag.Succeeded, "")
		s.Submit(other, subs[:1])
		if n := queryInt(t, s, `SELECT count(*) FROM audit_trail WHERE author = 'other'`); n != 0 {
			t.Fatalf("%s: repeats have left %d entries", name, n)
		}
	}
}

// BenchmarkSubmitAudit submits with and without an author in turns, so that other work on the machine slows both alike.
func BenchmarkSubmitAudit(b *testing.B) {
	for _, size := range []int{1, 30, 1000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			s := openStore(b)
			took := map[string][]time.Duration{}
			for b.Loop() {
				for _, author := range []string{"", "shop"} {
					subs := loneJobs(size)
					began := time.Now()
					if err := s.Submit(access.With(b.Context(), access.Caller{Name: author}), subs)[0].Err; err != nil {
						b.Fatal(err)
					}
					took[author] = append(took[author], time.Since(began))
				}
			}
			for author, unit := range map[string]string{"": "plain-µs", "shop": "audited-µs"} {
				slices.Sort(took[author])
				b.ReportMetric(float64(took[author][b.N/10].Microseconds()), unit) // the fastest tenth has hardly waited for a core
			}
			b.ReportMetric(float64(queryInt(b, s, `SELECT pg_total_relation_size('audit_trail')`))/float64(b.N*size), "B/run")
		})
	}
}
