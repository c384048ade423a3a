package fsm

import (
	"bytes"
	"testing"
)

// The owner of a session needs no new format of entries or snapshots.
func TestOwner(t *testing.T) {
	s := New()
	res := apply(t, s, 1, OpenSession{Worker: "w", Process: WithOwner("p", "mailer")})
	snapshot, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	restored := New()
	if err := restored.Restore(bytes.NewReader(snapshot.encode())); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*State{s, restored} {
		if se, _ := s.Session(res.Session); se.Process != "p" || se.Owner != "mailer" || s.Sessions()[0] != se {
			t.Errorf("%+v", se)
		}
	}
}
