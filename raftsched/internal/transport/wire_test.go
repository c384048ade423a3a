package transport

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/uid"
)

// TestRefusedConnections: who speaks of another cluster, or means another node,
// is not heard.
func TestRefusedConnections(t *testing.T) {
	mine := uid.Workflow{1}
	w := newWire(Config{ID: "n1", Cluster: func() uid.Workflow { return mine }})
	for _, c := range []struct {
		g    greeting
		says string
	}{
		{greeting{"n2", "n1", mine}, ""},
		{greeting{"n2", "n3", mine}, `meant for node "n3"`},
		{greeting{"n2", "n1", uid.Workflow{2}}, "it comes from cluster"},
		{greeting{"n2", "n1", uid.Workflow{}}, "it comes from cluster"},
	} {
		got, err := readGreeting(bytes.NewReader(c.g.encode()))
		if err != nil || got != c.g {
			t.Errorf("%+v read as %+v: %v", c.g, got, err)
		}
		err = w.refuse(got)
		if fmt.Sprint(err) == "" || (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%+v: %v", c.g, err)
		}
	}
	mine = uid.Workflow{}
	if err := w.refuse(greeting{"n2", "n1", mine}); err == nil {
		t.Error("a node without a cluster listens")
	}
	for _, b := range []string{"", "\x01", "\x02\x00\x20", "\x01\xff\xff", "\x01\x00\x02ab", "\x01\x00\x12" + strings.Repeat("\xff", 18)} {
		if g, err := readGreeting(strings.NewReader(b)); err == nil {
			t.Errorf("%q is read as %+v", b, g)
		}
	}
}
