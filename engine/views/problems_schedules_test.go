package views

import (
	"testing"

	"github.com/heddle-io/heddle/internal/test/storetest"
)

func TestEveryScheduleIsCheckedForProblems(t *testing.T) {
	s := openStore(t)
	storetest.Exec(t, s, `INSERT INTO schedules (created_at, changed_at, decided_to, nodes, name, spec, work)
		SELECT now(), now(), now(), 1, to_char(i, 'FM00000'), '', '' FROM generate_series(1, $1::int4 + 1) i`, schedulesPerRead)
	storetest.Exec(t, s, `INSERT INTO schedule_fires (schedule, fire_at, decided_at, fate)
		SELECT id, now(), now(), 6 FROM schedules WHERE name::int4 IN (1, $1::int4, $1::int4 + 1)`, schedulesPerRead)
	problems, _, err := s.problemsOfActiveSchedules(t.Context())
	if err != nil || len(problems) != 3 {
		t.Errorf("%d problems, want one for each of the 3 failed schedules: %v", len(problems), err)
	}
}
