package resource

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	long := strings.Repeat("x", 200)
	for _, c := range []struct {
		lane Lane
		want string // of the error; empty: none
	}{
		{Lane{}, ""},
		{Lane{Key: long, Tenant: long}, ""},
		{Lane{Tenant: "acme", Uses: []string{"a", "b", "c", "d", "a"}}, ""},
		{Lane{Uses: []string{"smtp/gmail.com", "Größe 1"}}, ""},
		{Lane{Uses: []string{"a", "b", "c", "d", "e"}}, "uses: 5 names, but at most 4"},
		{Lane{Uses: []string{""}}, "uses: a name is empty"},
		{Lane{Uses: []string{"smtp/*"}}, `uses: "smtp/*" has a "*"`},
		{Lane{Uses: []string{"a\x01b"}}, `uses: "a\x01b" has a control character`},
		{Lane{Uses: []string{"a\xff"}}, `uses: "a\xff" is not valid UTF-8`},
		{Lane{Uses: []string{long + "x"}}, "uses: 201 bytes"},
		{Lane{Uses: []string{"queue/mail"}}, `uses: "queue/mail" begins with "queue/"`},
		{Lane{Uses: []string{"kind/mail"}}, "set the kind of the job"},
		{Lane{Tenant: "tenant/acme"}, `tenant: "tenant/acme" begins with "tenant/"`},
		{Lane{Tenant: "a\n"}, `tenant: "a\n" has a control character`},
		{Lane{Key: long, Tenant: long, Uses: []string{"a"}}, "uses: key, tenant and resource names have 401 bytes in total"},
	} {
		err := c.lane.Check()
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %v, want %q", c.lane, err, c.want)
		}
		if err == nil && len(c.lane.Pack()) > MaxRow {
			t.Errorf("%+v takes %d bytes", c.lane, len(c.lane.Pack()))
		}
	}
}
