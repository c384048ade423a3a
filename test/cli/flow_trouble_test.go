package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// sales starts flows that get into trouble. Their argument names the trouble.
type sales struct {
	t    *testing.T
	c    *heddle.Client
	sell heddle.FlowKind[sale, heddle.None]
}

type sale struct {
	Trouble string
	Number  int64
}

func newSales(t *testing.T, url string) *sales {
	// A stuck flow gets no round by itself, so no command meets a running one.
	opts := heddle.JobOptions{Queue: "sales", Retry: &heddle.Retry{Attempts: 1, Backoff: heddle.Fixed, Initial: time.Hour}}
	s := &sales{t: t, c: sdkClient(t, url), sell: heddle.NewFlowKind[sale, heddle.None]("sell", opts)}
	resize, large := heddle.NewKind[int, string]("resize", heddle.JobOptions{Queue: "sales"}), strings.Repeat("x", 2<<20)
	var begun sync.Map // plays a release between the first round of a flow and its second
	w := heddle.NewWorker(s.c, heddle.WorkerConfig{Queues: []string{"sales"}, Logger: slog.New(slog.DiscardHandler)})
	resize.Handle(w, func(_ context.Context, n int) (string, error) { return large[:n], nil })
	s.sell.Do(w, func(f *heddle.Flow, a sale) (err error) {
		if _, released := begun.LoadOrStore(a, true); released && a.Trouble == "check" {
			return errors.New("no VAT number")
		}
		f.Undo(func() error {
			if a.Trouble == "slow refund" {
				f.Sleep("bank", 24*time.Hour)
			}
			return errors.New("the bank is closed")
		})
		f.Sleep("release", 100*time.Millisecond)
		switch a.Trouble {
		case "invoice":
			_, err = heddle.RunStep(f, "invoice", func(context.Context) (string, error) { return large, nil })
		case "resize":
			_, err = resize.Map(f, []int{1, 2, len(large)})
		default:
			f.Sleep("delivery", 24*time.Hour)
		}
		return err
	})
	works(t, w)
	return s
}

// start starts a flow, and waits until its explanation has a text.
func (s *sales) start(trouble, text string) *heddle.Run {
	run, err := s.c.Submit(s.t.Context(), s.sell.Job(sale{trouble, time.Now().UnixNano()}))
	if err != nil {
		s.t.Fatal(err)
	}
	await.Until(s.t, "the explanation says: "+text, func() bool {
		why, err := run.Explain(s.t.Context(), "")
		if err != nil {
			s.t.Fatal(err)
		}
		return strings.Contains(fmt.Sprint(why), text)
	})
	return run
}

func (s *sales) stuck(trouble string) string { return s.start(trouble, "its next attempt is due").ID() }

func (s *sales) refundFailed() string {
	run := s.start("refund", "is waiting until")
	err := run.Cancel(s.t.Context())
	if _, unended := run.Wait(s.t.Context()); err != nil || unended != nil {
		s.t.Fatal(err, unended)
	}
	return run.ID()
}

func TestStuckFlowsAndMarks(t *testing.T) {
	t.Parallel()
	url, _ := startEngine(t, func(*engine.Config) {})
	s := newSales(t, url)
	invoice, resize, check := s.stuck("invoice"), s.stuck("resize"), s.stuck("check")
	marked, deleted, slow := s.refundFailed(), s.refundFailed(), s.start("slow refund", ", in 2").ID() // its sleep of 24 hours
	for _, c := range []struct {
		args string
		code int
		says string
	}{
		{"status", 0, `(?s)flow:sell has the compensation status "undo failed" +2 .*flow:sell is stuck +1 `},
		{"list problem:stuck", 0, `^ID[^\n]*\n([^\n]* stuck [^\n]*\n){3}$`},
		{"list --by workflow", 0, ` stuck `},
		{"list undo:failed problem:mark", 0, `^ID[^\n]*\n([^\n]*cancelled, undo failed[^\n]*\n){2}$`},
		{"flows", 0, `\nsell +4 +3 +0 +2 `},
		{"flows sell", 0, `(?s)\ndelivery +a time +1 .* at:delivery for:time undo:no\n.*ended, undo failed +2 .* undo:failed problem:mark\n`},
		{"flows flow:sell -q", 0, `(?m)^kind:flow:sell at:invoice for:fix undo:no$`},
		{"flows sell -o csv", 0, `\ndelivery,false,time,,1,false,`},
		{"flows sel", 1, `no flow of the kind "sel"`},
		{"list kind:flow:sell at:delivery for:time undo:no", 0, `^ID[^\n]*\n[^\n]*delivery, for \d[^\n]*\n$`},
		{"list since:..1d", 0, `no job matches`},
		{"list --by call", 0, `1 +delivery in flow:sell`},
		{"list for:ever", 2, `is not something that flows wait for`},
		{"export --keys workflow:" + invoice, 0, `^idempotency_key,job,kind,step,[^\n]*\n[0-9a-f-]{36},[^\n]*,flow:sell,invoice,[^\n]*\n$`},
		{"export --keys attempt:cutoff open:1h", 0, `no job or step matches`},
		{"export --keys --flows", 2, `not both`},
		{"list undo:lost", 2, `is not a compensation status`},
		{"show " + check, 0, `(?s)state +stuck\n.*stuck on +the flow has to run 1 undo function.*ways out +fix.*attempts +1\n`},
		{"explain " + invoice, 0, `^the flow is stuck: .*"invoice".*\nyou have three options: `},
		{"show " + marked, 0, `(?s)mark +undo failed: an undo function.*heddle dismiss-mark.*\nundo +undo +failed [^\n]*the bank is closed`},
		{"watch " + marked, 3, `was cancelled \(undo failed\)`},

		{"dismiss " + invoice, 1, `dismissing it would not help`},
		{"dismiss " + invoice + "/invoice", 1, `pass its new result with --result`},
		{"dismiss " + invoice + "/invoice --result paid", 2, `is not JSON`},
		{"dismiss " + invoice + "/invoices --result 1", 1, `invoices`},
		{"list kind:sell", 0, `write kind:flow:sell`},
		{"list sell --by state", 0, `write kind:flow:sell`},
		{"cancel kind:sell -y", 0, `write kind:flow:sell`},
		{"cancel kind:sell -y", 0, `nothing was changed`},
		{"dismiss kind:flow:sell --result 1", 2, `is for one job or step`},
		{"dismiss " + invoice + `/invoice --result "17.pdf"`, 0, `will use the result that you supplied`},
		{"watch " + invoice, 0, `succeeded`},
		{"dismiss " + resize + `/resize/3 --result "small"`, 0, `will use the result that you supplied`},
		{"watch " + resize, 0, `succeeded`},

		{"cancel " + slow, 0, `: asked to stop; it finishes after its undo functions have run`},
		{"cancel kind:flow:sell workflow:" + slow + " -y", 0, `some cancelled flows still have to run their undo functions`},
		{"cancel " + slow + " --force", 0, `cancelled`},
		{"watch " + slow, 3, `\(undo skipped\)`},
		{"cancel " + check + " --dry-run", 0, `A stuck flow would not end: .*0 of the 1 undo function`},
		{"cancel " + check, 0, `: the cancellation is pending, because the flow is stuck after registering only 0 of the 1 undo function .*force would`},
		{"show " + check, 0, `stopping +the cancellation is pending`},
		{"dismiss problem:stuck -y", 2, `dismissed by ID.*list problem:stuck -q \| heddle dismiss -`},
		{"dismiss " + check + "/1", 0, `missing undo functions are skipped`},
		{"watch " + check, 3, `\(undo skipped\)`},
		{"dismiss " + check, 1, `dismiss-mark`},

		{"delete " + deleted + " -y", 0, `deletes 1 flow whose compensation may be incomplete`},
		{"dismiss-mark " + marked + " --note refunded", 0, `no longer listed as a problem`},
		{"show " + marked, 0, `mark +undo failed: [^\n]*; dismissed by [^\n]*refunded`},
		{"dismiss-mark " + invoice, 1, `has no compensation status \(mark`},
		{"dismiss-mark", 2, `heddle dismiss-mark needs an ID`},
		{"dismiss-mark undo:skipped --dry-run", 0, `would dismiss 2 marks`},
		{"dismiss-mark --all -y", 0, `dismissed 2 marks`},
		{"list problem:mark", 0, `no job matches`},
		{"operation list", 0, `dismiss-mark +done`},
		{"audit", 0, `(?s)dismiss mark.*delete marked flow.*waive undo.*replace answer.*marked[^\n]*undo failed: `},
	} {
		got := call(t, []string{"HEDDLE_ENGINE=" + url}, strings.Fields(c.args)...)
		if got.code != c.code || !regexp.MustCompile(c.says).MatchString(got.out+got.err) {
			t.Errorf("heddle %s: code %d, want %d and %s:\n%s%s", c.args, got.code, c.code, c.says, got.out, got.err)
		}
	}
}
