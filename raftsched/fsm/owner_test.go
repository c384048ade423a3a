package fsm

import (
	"bytes"
	"testing"
)

// The owner and the TTL of a session need no new format of entries or snapshots.
func TestOwner(t *testing.T) {
	s := New()
	res := apply(t, s, 1, OpenSession{Worker: "w", Process: WithOwner("p", "mailer"), Version: WithTTL("v1", 60e6)})
	snapshot, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	restored := New()
	if err := restored.Restore(bytes.NewReader(snapshot.encode())); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*State{s, restored} {
		if se, _ := s.Session(res.Session); se.Process != "p" || se.Owner != "mailer" || se.Version != "v1" || se.TTLMicros != 60e6 || s.Sessions()[0] != se {
			t.Errorf("%+v", se)
		}
	}
}
