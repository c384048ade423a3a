package cli

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	sdk "github.com/heddle-io/heddle/sdk"
)

// Each command that shows a mail says why it is held back, whether the mail names its provider or not.
func TestMailsThatAreHeldBack(t *testing.T) {
	t.Parallel()
	at, c := startEngine(t, func(*engine.Config) {})
	putOff := func(name, why string) Handler {
		return func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			return &heddlev1.AttemptReport{
				Ending: heddlev1.Ending_ENDING_SNOOZED, Throttled: name, After: durationpb.New(time.Hour),
				Error: name + " is throttled for 1h0m0s: mails are held back until 20:05:30 UTC: " + why,
			}
		}
	}
	want := func(line string, says ...string) said { return wantSaid(t, at, line, exitDone, says...) }
	c.Work(1, map[string]Handler{"smtp": putOff("smtp", "connection refused"), "named": putOff("smtp/provider", "535 wrong password")})
	// A resource is closed before the attempt is stored. The second mail's attempt is stored after it.
	for _, mail := range [][2]string{{"named --uses smtp/provider", "smtp/provider is closed"}, {"smtp --unique welcome-7", "connection refused"}} {
		all, interrupt, _ := background(t, "-e", at, "watch", strings.TrimSpace(want("submit -q "+mail[0]).out))
		all.await(t, mail[1])
		interrupt()
	}
	want("explain welcome-7", "its last attempt ended with", "connection refused")
	want("list smtp", "held back: connection refused")
	want("list named", "held back: 535 wrong password")
	want("status", "smtp is held back", "  connection refused", "smtp/provider is closed", "  535 wrong password; opens in ")

	want("logs welcome-7")
	want("export welcome-7")
	want("list welcome-7", "a search term without a colon is treated as a job kind", "show welcome-7")
	want("cancel welcome-7 --dry-run", "would cancel 1 job")
	want("cancel welcome-7", ": cancelled")
}

func TestAnEngineThatIsStartingIsPassedOver(t *testing.T) {
	t.Parallel()
	at, _ := startEngine(t, func(*engine.Config) {})
	c := engine.DefaultConfig()
	c.Postgres, c.DataDir, c.Listen = "postgres://127.0.0.1/unused", t.TempDir(), "127.0.0.1:0"
	e, err := engine.New(c)
	if err != nil {
		t.Fatal(err)
	}
	starting := httptest.NewServer(e.Handler())
	defer starting.Close()
	wantSaid(t, starting.URL+","+at, "submit smtp", exitDone)
	wantSaid(t, starting.URL+","+starting.URL, "list", exitNoAnswer, "the engine is not running")
}

func TestShowSaysWhyTheJobsOfARunArePostponed(t *testing.T) {
	t.Parallel()
	at, c := startEngine(t, func(*engine.Config) {})
	c.Work(1, map[string]Handler{"offer": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
		return &heddlev1.AttemptReport{Ending: heddlev1.Ending_ENDING_SNOOZED, After: durationpb.New(time.Hour), Error: "554 5.7.1 looks like spam"}
	}})
	client, err := sdk.NewClient(sdk.ClientConfig{Addrs: []string{"http://" + strings.TrimPrefix(at, "http://")}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	wf := sdk.NewWorkflow("spring")
	wf.Batch("offers").Add(sdk.NewKind[int, int]("offer").Job(1))
	run, err := client.Submit(t.Context(), wf)
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{run.ID(), run.ID() + "/offers"} {
		await.Until(t, "show has the reply", func() bool { return strings.Contains(wantSaid(t, at, "show "+id, exitDone).out, "looks like spam") })
	}
}
