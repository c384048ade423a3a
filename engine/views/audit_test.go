package views

import (
	"fmt"
	"slices"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Whatever the size of its pages, the list has each deed once. A change of many jobs is one, and signals are none.
func TestAudit(t *testing.T) {
	s := openStore(t)
	id := campaign(t, s)
	exec(t, s, `INSERT INTO audit (workflow_id, node, at, action, author, note)
		SELECT '00000000-0000-0000-0000-000000000000'::uuid, NULL::int4, now() - interval '4 h', 'pause queue', 'ada', 'mail' FROM generate_series(1, 2)
		UNION ALL SELECT $1, n, now() - interval '3 h', 'retry', 'ada', 'outage' FROM generate_series(1, 700) n
		UNION ALL SELECT $1, 3, now() - interval '2 h', 'signal', 'shop', NULL
		UNION ALL SELECT $1, 4, now() - interval '1 h', 'retry', 'ada', 'outage'
		UNION ALL SELECT $1, 5, now() - interval '1 h', 'retry', 'bo', 'outage'
		UNION ALL SELECT $1, n, now(), 'dismiss', 'bo', NULL FROM generate_series(1, $2::int4) n`, id, maxAuditRowsRead+5)
	want := []string{"dismiss bo  10000", "dismiss bo  5", "retry bo outage 1", "retry ada outage 1", "retry ada outage 700", "pause queue ada mail 0", "pause queue ada mail 0"}
	for _, size := range []int32{1, 2, 50} {
		var got []string
		for req := (&heddlev1.AuditServiceListRequest{PageSize: size}); req.GetPageToken() != "" || got == nil; {
			res, err := s.Deeds(t.Context(), req)
			if err != nil || len(res.GetDeeds()) == 0 {
				t.Fatalf("after %q: %v, %v", got, res, err)
			}
			for _, d := range res.GetDeeds() {
				got = append(got, fmt.Sprint(d.GetAction(), " ", d.GetAuthor(), " ", d.GetNote(), " ", d.GetNodes()))
			}
			req.PageToken = res.GetNextPageToken()
		}
		if !slices.Equal(got, want) {
			t.Errorf("pages of %d: %q", size, got)
		}
	}
}
