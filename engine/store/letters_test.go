package store

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
)

// Such a database was possible once. It gives back what was stored, and cuts long
// errors between letters.
func TestDatabaseOfOtherLetters(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Latin(t)
	pgtest.Exec(t, dsn, `CREATE SCHEMA heddle CREATE TABLE schema_migrations (version int4 PRIMARY KEY, name text NOT NULL, applied_at timestamptz NOT NULL DEFAULT now())`)
	if err := schema.Migrate(t.Context(), dsn, ""); err != nil {
		t.Fatal(err)
	}
	s, err := openAt(t.Context(), pg.Config{DSN: dsn})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	text := "x" + strings.Repeat("語", 1000)
	end := finish(submitOne(t, s, lone("mail")).Ready[0], model.EndFailed)
	end.Error = text
	mustFlush(t, s, newReign(t, s), end)
	events, err := s.Events(t.Context(), end.Job.Workflow, &heddlev1.EventsRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var got string
	for _, e := range events.GetEvents() {
		got += e.GetError()
	}
	if !utf8.ValidString(got) || !strings.HasPrefix(text, got) || len(got) < 1990 {
		t.Errorf("%d bytes that begin with %q", len(got), got[:min(len(got), 20)])
	}
	job, err := s.Job(t.Context(), end.Job)
	if err != nil || job.GetError() != text {
		t.Errorf("the job has an error of %d bytes, want %d (%v)", len(job.GetError()), len(text), err)
	}
}
