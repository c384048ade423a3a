package cli

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

func TestLimits(t *testing.T) {
	t.Parallel()
	url, c := startEngine(t, func(*engine.Config) {})
	env := []string{"HEDDLE_ENGINE=" + url}
	job := Lone("mail", "1", nil)
	job.GetJob().Key, job.GetJob().Tenant, job.GetJob().Uses = "shop 7", "acme", []string{"smtp/gmail.com"}
	c.Put(job)
	begun := make(chan struct{})
	c.Work(1, map[string]Handler{"mail": func(ctx context.Context, _ *heddlev1.Lease) *heddlev1.AttemptReport {
		close(begun)
		<-ctx.Done()
		return nil
	}})
	<-begun
	for _, s := range []struct {
		args string
		code int
		out  string
		err  string // a part of it
	}{
		{"limit list", 0, "LIMIT  AT ONCE  RATE  WEIGHT  RUNNING  WAITING  FULL\n", ""},
		{"limit set smtp/* --running 5", 0, "smtp/*: 5 at once\n", ""},
		{"limit set tenant/acme --weight 3", 0, "tenant/acme: weight 3\n", ""},
		{"limit set tenant/acme --running unlimited", 0, "tenant/acme: unlimited at once, weight 3 (was weight 3)\n", ""},
		{"limit set smtp/* --rate 100/1m --smooth", 0, "smtp/*: 5 at once, 100/1m smooth (was 5 at once)\n", ""},
		{"limit set smtp/* --rate 90/1h30m", 0, "smtp/*: 5 at once, 90/1h30m smooth (was 5 at once, 100/1m smooth)\n", ""},
		{"limit list", 0, `LIMIT        AT ONCE    RATE             WEIGHT  RUNNING  WAITING  FULL
smtp/*       5          90/1h30m smooth          1        0
tenant/acme  unlimited                   3
`, ""},
		{"limit list -o csv", 0, "limit,at once,weight,running,waiting,full,rate,closed until\nsmtp/*,5,,1,0,0,90/1h30m smooth,\ntenant/acme,unlimited,3,,,,,\n", ""},
		{"limit close smtp/gmail.com --for 30m", 0, "smtp/gmail.com is closed for 30 m\n", ""},
		{"limit open smtp/gmail.com", 0, "smtp/gmail.com is open\n", ""},
		{"limit open smtp/gmail.com", 1, "", "it is not closed"},
		{"limit close smtp/*", 1, "", `"smtp/*" matches more than one resource; name a single one`},
		{"limit close gpu --for x", 2, "", `--for: "x" is not a duration such as 30m`},
		{"limit list -q", 0, "smtp/*\ntenant/acme\n", ""},
		{"limit set tenant/acme --weight= -q", 0, "tenant/acme\n", ""},
		{"limit set tenant/acme --running=", 1, "", `is not set, and neither are "rate" and "weight", so nothing would be limited; set one of the three, or delete the limit "tenant/acme"`},
		{"limit set gpu", 2, "", "nothing to set; pass --running, --rate or --weight, as in: heddle limit set gpu --running 20"},
		{"limit set gpu --running 0", 2, "", `--running: "0" is not a positive integer or "unlimited"`},
		{"limit set gpu --rate 5", 2, "", `--rate: "5" is not a rate such as 100/1m, or "unlimited"`},
		{"limit set gpu --rate 5/1ms", 1, "", "1ms is not between 1s and 744h"},
		{"limit set gpu --running 2 --weight x", 2, "", `--weight: "x" is not a number from 0.01 to 100`},
		{"limit set smtp/*.com --running 2", 1, "", `has a "*" that is not its last character`},
		{"limit delete gpu -y", 1, "", `there is no limit for "gpu"`},
		{"limit delete tenant/acme -y", 0, "the limit tenant/acme is deleted\n", ""},
		{"limit set kind/flow:table --running 2", 0, "kind/flow:table: 2 at once\n", "set Concurrency on their batch, or use MapN"},
		{"limit remove gpu", 2, "", `use "heddle limit delete"`},
	} {
		got := call(t, env, strings.Fields(s.args)...)
		if got.code != s.code || got.out != s.out || !strings.Contains(got.err, s.err) {
			t.Errorf("%s: exit code %d\n%s%s\nwant %d\n%s%s", s.args, got.code, got.out, got.err, s.code, s.out, s.err)
		}
	}
	// By design, completion omits what the engine does not send within a second, as can happen on a busy machine.
	var names []string
	await.Until(t, "completion offers names", func() bool {
		names = strings.Split(call(t, env, "__complete", "limit", "set", "smtp/").out, "\n")
		return slices.Contains(names, "smtp/gmail.com") // from the second of its two calls
	})
	if !slices.Contains(names, "smtp/*\t5 at once, 90/1h30m smooth") {
		t.Errorf("completed: %q", names)
	}
	if got := call(t, env, "show", job.GetId()); !strings.Contains(got.out, "queue      default, priority 2, key shop 7, tenant acme\nuses       smtp/gmail.com\n") {
		t.Errorf("shown: %s", got.out)
	}
}
