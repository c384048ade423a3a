package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestMailbox(t *testing.T) {
	t.Parallel()
	url, _ := startEngine(t, func(*engine.Config) {})
	id := exampleCart(t, url)
	for _, s := range []struct {
		args string
		code int
		says string
	}{
		{"mailbox show cart-7", 0, `^cart-7 has no unread messages\n$`},
		{"post cart-7 viewed", 0, `posted`},
		{"post cart-7 viewed", 0, `posted`},
		{"post cart-7 viewed", 0, `posted`},
		{"post cart-7 chekout --id pay", 0, `^posted chekout to cart-7\n`},
		{"mailbox show " + id, 0, `\nviewed +3 .*\nchekout +1 `},
		{"mailbox show cart-7 -o json", 0, `"unread": +4`},
		{"show cart-7", 0, `\nchekout +4 +unread`},
		{"list unique:cart-7", 0, `\n\S+ +flow:\S+ +cart-7 `},
		{"mailbox drop cart-7", 2, `name a SIGNAL or give --number`},
		{"mailbox drop cart-7 viewed", 2, `Drop 3 messages of viewed in cart-7\? .*--yes`},
		{"mailbox drop cart-7 --number 1,99 -y", 1, `no unread message with the number 99`},
		{"mailbox drop cart-7 --number 1 -y", 0, `^dropped 1 message\n$`},
		{"mailbox drop cart-7 viewed -y --note outdated", 0, `^dropped 2 messages\n$`},
		{"mailbox drop cart-7 viewed -y", 1, `no unread message of the signal "viewed"`},
		{"mailbox redirect cart-7 chekout -y", 2, `--to with a flow, --as with a signal`},
		{"mailbox redirect cart-7 chekout --to cart-8 -y", 1, `cart-8`},
		{"mailbox redirect cart-7 chekout --as checkout -y", 0, `^redirected 1 message\n$`},
		{"post cart-7 checkout --id pay --wait 1m", 0, `^"paid"\n$`},
		{"post cart-7 chekout --id pay --wait 1m", 1, `redirected as "checkout"`},
		{"retry cart-7 --from=", 2, `--from is empty`},
		{"cancel cart-7/1", 1, `found no ID, unique key or kind`},
		{"audit", 0, `(?s)redirect messages.*drop messages.*outdated`},
	} {
		got := call(t, []string{"HEDDLE_ENGINE=" + url}, strings.Fields(s.args)...)
		if got.code != s.code || !regexp.MustCompile(s.says).MatchString(got.out+got.err) {
			t.Errorf("heddle %s: code %d, want %d and %s:\n%s%s", s.args, got.code, s.code, s.says, got.out, got.err)
		}
	}
}

func TestDeleteNamesOtherRunsOfAKey(t *testing.T) {
	t.Parallel()
	url, _ := startEngine(t, func(*engine.Config) {})
	run := func(args string) said { return call(t, []string{"HEDDLE_ENGINE=" + url}, strings.Fields(args)...) }
	for runs := 1; runs <= 2; runs++ {
		if _, err := sdkClient(t, url).Submit(t.Context(), heddle.NewFlowKind[int, int]("plan").Job(0, heddle.JobOptions{Unique: "ann"})); err != nil {
			t.Fatal(err)
		}
		run("cancel ann")
		got := run("delete ann --dry-run")
		if hinted := strings.Contains(got.out+got.err, "delete unique:ann"); got.code != exitDone || hinted != (runs == 2) {
			t.Errorf("with %d runs: code %d\n%s%s", runs, got.code, got.out, got.err)
		}
	}
}
