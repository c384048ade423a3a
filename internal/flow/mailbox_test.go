package flow

import (
	"strings"
	"testing"
)

func TestRoomInAMailbox(t *testing.T) {
	full, large := Unread{Messages: MaxUnreadMessages}, Unread{Messages: 16, Bytes: MaxUnreadBytes}
	for name, c := range map[string]struct {
		box     Mailbox
		awaited bool
		refusal string
	}{
		"an empty one":                           {box: Mailbox{}},
		"one place is left":                      {box: Mailbox{"own": {Messages: MaxUnreadMessages - 1, Bytes: MaxUnreadBytes - 1}}},
		"too many of the signal":                 {box: Mailbox{"own": full}, awaited: true, refusal: `10000 unread messages of the signal "own"`},
		"too many bytes of the signal":           {box: Mailbox{"own": large}, refusal: `of the signal "own", with 16777216 bytes`},
		"another signal is full":                 {box: Mailbox{"other": {Messages: MaxUnreadMessages, Bytes: MaxUnreadBytes}}},
		"two others are full":                    {box: Mailbox{"a": full, "b": full}, refusal: "20000 unread messages of 2 signals"},
		"two others are large":                   {box: Mailbox{"a": large, "b": large}, refusal: "of 2 signals, with 33554432 bytes"},
		"two others are full, but it is awaited": {box: Mailbox{"a": full, "b": full}, awaited: true},
	} {
		if got := c.box.Refusal("own", 1, c.awaited); (got == "") != (c.refusal == "") || !strings.Contains(got, c.refusal) {
			t.Errorf("%s: %q, want %q", name, got, c.refusal)
		}
	}
}
