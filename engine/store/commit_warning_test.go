package store

import (
	"errors"
	"testing"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/unique"
)

// warnAtCommit lets each COMMIT that inserts into a table succeed with a warning, as one does
// whose wait for a standby is cancelled.
func warnAtCommit(t *testing.T, s *opened, table string) {
	t.Helper()
	_, err := s.mainPool.Exec(t.Context(), `
		CREATE FUNCTION warn() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE WARNING 'not replicated'; RETURN NULL; END $$;
		CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON `+table+` INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION warn()`)
	if err != nil {
		t.Fatal(err)
	}
}

// A submission that joins a run is not acknowledged on a doubtful COMMIT (C11). It is submitted again.
func TestAJoinInDoubtIsRepeated(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	withKey := func() model.Submission {
		sub := lone("mail")
		sub.Unique = &model.Unique{Key: "order-7"}
		return sub
	}
	holder, joiner := withKey(), withKey()
	submitOne(t, s, holder)
	warnAtCommit(t, s, "keyed")

	if _, err := s.Keys.Join(t.Context(), &joiner, holder.ID); !errors.Is(err, unique.ErrMoved) {
		t.Errorf("the join returns %v; want it to ask for a repeat", err)
	}
	if repeat := s.Submit(t.Context(), []model.Submission{joiner})[0]; repeat.Err != nil || repeat.Run != holder.ID {
		t.Errorf("the repeat returns %+v; want the run %s", repeat, holder.ID)
	}
}
