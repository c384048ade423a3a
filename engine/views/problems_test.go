package views

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// What goes on comes first, by its beginning; then what is over.
func TestProblems(t *testing.T) {
	s, ctx := openStore(t), t.Context()
	reign := newReign(t, s)
	failed := func(kind, text, key string, ago time.Duration) {
		job := submitOne(t, s, lone(kind)).Ready[0].Job
		exec(t, s, moveToHistory, job.Workflow, job.Node)
		exec(t, s, `UPDATE finished_jobs SET outcome = 2, error = $2, key = $3, finished_at = now() - $4::interval WHERE workflow_id = $1`, job.Workflow, text, key, ago)
	}
	uses := func(names ...string) string { return (&resource.Lane{Uses: names}).Pack() }
	failed("mail", "451 4.7.500 busy", uses("smtp/all", "smtp/outlook"), 3*time.Hour)
	failed("mail", "451 4.7.500 busy", uses("smtp/outlook"), 150*time.Minute)
	failed("pay", "key 1 expired", "", 72*time.Hour) // an earlier outage
	failed("nightly", "disk full", "", 20*time.Hour)
	failed("alarm", "refused", "own", 9*time.Minute)
	route := routeOf(t, s, "default", "mail")
	if err := s.AddMinutes(ctx, []store.MinuteSum{{Minute: time.Now().Add(-time.Hour), Route: route, Succeeded: 1}}); err != nil {
		t.Fatal(err)
	}
	row := submitOne(t, s, lone("pay")).Ready[0]
	for range 2 {
		row = tried(t, s, reign, row, model.EndFailed, "key 2 expired", time.Hour)
	}
	hiccuped := tried(t, s, reign, submitOne(t, s, lone("mail")).Ready[0], model.EndFailed, "greylisted", time.Hour)
	exec(t, s, `UPDATE attempts SET finished_at = now() + interval '1 hour' WHERE workflow_id = $1`, hiccuped.Job.Workflow) // however slow the test is
	exec(t, s, `INSERT INTO closings VALUES ('smtp/yahoo', now() + interval '1 hour', now() - interval '2 minutes'), ('smtp/open', now(), now())`)
	submitOne(t, s, lone("mail"))
	exec(t, s, `UPDATE jobs SET run_at = now() - interval '4 minutes' WHERE workflow_id = $1`, submitOne(t, s, lone("backup")).Ready[0].Job.Workflow)
	exec(t, s, `INSERT INTO schedules (created_at, changed_at, decided_to, nodes, name, spec, work, paused_at)
		VALUES (now(), now(), now(), 1, 'backups', '', '', NULL), (now(), now(), now(), 1, 'paused', '', '', now())`)
	exec(t, s, `INSERT INTO schedule_fires (schedule, fire_at, decided_at, fate, reason)
		SELECT id, now() - n * interval '1 minute', now(), 3, 'still running' FROM schedules, generate_series(1, 6) n`)

	search := model.ProblemSearch{Serves: func(_, kind string) (bool, bool) { return true, kind != "backup" }, WithoutKey: "own"}
	found, err := s.Problems(ctx, search)
	if err != nil || found.IsIncomplete() {
		t.Fatal(found, err)
	}
	var got []string
	for _, p := range found.All {
		got = append(got, fmt.Sprintf("%s: %s, %d, %v %v", p.GetTitle(), p.GetCause(), p.GetCount().GetN(), p.GetOngoing(), p.GetFailures().GetUses()))
	}
	want := []string{
		"Queue default has jobs without a worker: its workers have no handler for backup, 1, true []",
		"pay fails: key … expired, 2, true []",
		"smtp/yahoo is closed: , 0, true []",
		"Schedule backups keeps skipping: still running, 6, true []",
		"nightly fails: disk full, 1, true []",
		"mail fails: 451 4.7.500 busy, 2, false [smtp/outlook]",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	search.WithoutKey = ""
	if found, err := s.Problems(ctx, search); err != nil || len(found.All) != len(want)+1 {
		t.Errorf("with all keys: %v, %v", found, err)
	}
}

// Jobs that were turned away are a problem with the provider's answer, and lists show it.
func TestJobsThatWereTurnedAway(t *testing.T) {
	s, ctx := openStore(t), t.Context()
	reign := newReign(t, s)
	job := func(kind string) dispatch.Row { return submitOne(t, s, lone(kind)).Ready[0] }
	const held = "snoozed for 5s: mails are held back until 20:05:30 UTC: "
	again := tried(t, s, reign, job("smtp"), model.EndSnoozed, held+"no route", time.Hour)
	exec(t, s, `UPDATE attempts SET finished_at = now() - interval '1 hour' WHERE workflow_id = $1`, again.Job.Workflow)
	tried(t, s, reign, again, model.EndSnoozed, held+"no route", time.Hour)
	tried(t, s, reign, job("smtp"), model.EndThrottled, "smtp is throttled for 5s: refused", time.Hour)
	tried(t, s, reign, job("poll"), model.EndSnoozed, "snoozed for 1h0m0s: not ready", time.Hour)
	tried(t, s, reign, tried(t, s, reign, job("poll"), model.EndThrottled, "busy", 0), model.EndSnoozed, "", time.Hour)
	own := tried(t, s, reign, job("alarm"), model.EndThrottled, "busy", time.Hour)
	exec(t, s, `UPDATE jobs SET key = 'own' WHERE workflow_id = $1`, own.Job.Workflow)

	exec(t, s, `INSERT INTO closings SELECT name, now() + interval '1 hour', now() FROM unnest('{kind/http,kind/print}'::text[]) name`)
	exec(t, s, `INSERT INTO audit (workflow_id, action, note, author, at) VALUES
		($1, 'close resource', 'kind/http until then', 'bob', now() - interval '1 day'), ($1, 'close resource', 'kind/print until then', 'ada', now())`, uid.Workflow{})
	tried(t, s, reign, job("http"), model.EndThrottled, "kind/http is throttled for 1h0m0s: 429 slow down", 0)

	found, err := s.Problems(ctx, model.ProblemSearch{Serves: func(_, _ string) (bool, bool) { return true, true }, WithoutKey: "own"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range found.All {
		got = append(got, fmt.Sprintf("%s: %s, %d, %v", p.GetTitle(), p.GetCause(), p.GetCount().GetN(), found.At.Sub(p.GetFirst().AsTime()) > 50*time.Minute))
	}
	for _, j := range pages(t, s, &heddlev1.JobServiceListRequest{PageSize: 10}) {
		got = append(got, j.GetKind()+": "+j.GetError())
	}
	want := []string{
		"kind/http is closed: 429 slow down, 0, false", "kind/print is closed: closed by ada, 0, false", "smtp is held back: refused, 2, true",
		"http: held back: 429 slow down", "alarm: held back: busy", "poll: ", "poll: ", "smtp: held back: refused", "smtp: held back: no route",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestDelayedJobsDoNotHideOneThatIsHeldBack(t *testing.T) {
	s := openStore(t)
	throttled := tried(t, s, newReign(t, s), submitOne(t, s, lone("smtp")).Ready[0], model.EndThrottled, "busy", time.Hour)
	exec(t, s, `INSERT INTO jobs (workflow_id, run_at, node, route, key, state, priority, max_attempts, batch)
		SELECT $2, now() + interval '30 minutes', n, route, key, state, priority, max_attempts, 0 FROM jobs, generate_series(1, $3::int4) n WHERE workflow_id = $1`,
		throttled.Job.Workflow, newID(), 2*maxSampledJobs)
	found, err := s.Problems(t.Context(), model.ProblemSearch{Serves: func(_, _ string) (bool, bool) { return true, true }})
	if err != nil || len(found.All) != 1 || found.All[0].GetTitle() != "smtp is held back" {
		t.Errorf("the problems are %v, %v", found, err)
	}
}

// The code decides, not the text. Declined and held-back jobs of one stream are separate problems, and the declines of an
// earlier deploy do not make a problem older.
func TestDeclinedJobs(t *testing.T) {
	s, ctx := openStore(t), t.Context()
	reign := newReign(t, s)
	job := func(kind string) dispatch.Row { return submitOne(t, s, lone(kind)).Ready[0] }
	const text = `waits for newer code: unknown field "Cents"`
	decline := func(row dispatch.Row) dispatch.Row {
		f := again(row, model.EndSnoozed)
		f.Error, f.ErrorCodes, f.Delay = text, errcode.Set("other").With(errcode.Declined), time.Hour
		return mustFlush(t, s, reign, f).Ready[0]
	}
	waiting := decline(job("refund"))
	polling := tried(t, s, reign, decline(job("poll")), model.EndSnoozed, "not ready", time.Hour)
	tried(t, s, reign, job("refund"), model.EndSnoozed, "codec: no key", time.Hour)
	tried(t, s, reign, job("lookalike"), model.EndSnoozed, text, time.Hour)
	exec(t, s, `UPDATE attempts SET finished_at = now() - interval '11 minutes'`)
	decline(waiting)
	decline(polling)
	decline(tried(t, s, reign, job("refund"), model.EndFailed, "down", 0))

	found, err := s.Problems(ctx, model.ProblemSearch{Serves: func(_, _ string) (bool, bool) { return true, true }})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range found.All {
		got = append(got, fmt.Sprintf("%s: %s, %d, alerts: %v", p.GetTitle(), p.GetCause(), p.GetCount().GetN(), found.MayAlert(p)))
	}
	want := []string{
		`poll waits for newer code: unknown field "Cents", 1, alerts: false`,
		"refund is held back: codec: no key, 1, alerts: true",
		`refund waits for newer code: unknown field "Cents", 2, alerts: true`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A problem does not begin anew when its job has used up its attempts. Jobs that are due are counted apart.
func TestBeginningOfAProblem(t *testing.T) {
	s, ctx := openStore(t), t.Context()
	reign := newReign(t, s)
	fail := func(delay time.Duration) uid.Job {
		return tried(t, s, reign, submitOne(t, s, lone("pay")).Ready[0], model.EndFailed, "key 1 expired", delay).Job
	}
	first := fail(time.Hour)
	exec(t, s, `UPDATE attempts SET finished_at = now() - interval '3 hours'`)
	exec(t, s, moveToHistory, first.Workflow, first.Node)
	exec(t, s, `UPDATE finished_jobs SET outcome = 2, error = 'key 2 expired', finished_at = now()`)
	fail(time.Hour)
	fail(0)
	found, err := s.Problems(ctx, model.ProblemSearch{Serves: func(_, _ string) (bool, bool) { return true, true }})
	if err != nil || len(found.All) != 1 {
		t.Fatal(found, err)
	}
	if p := found.All[0]; found.At.Sub(p.GetFirst().AsTime()) < 2*time.Hour || p.GetFailures().GetRetrying() != 2 || p.GetFailures().GetDue() != 1 {
		t.Error(p)
	}
}

// The times of a schedule are letters, the newest first: its run is ok, bad or running; or the
// time was skipped, missed, waits, could not start (x), or its backfill was stopped (c).
func TestJudgeSchedule(t *testing.T) {
	fates := map[rune]heddlev1.Fate{'s': heddlev1.Fate_FATE_SKIPPED, 'm': heddlev1.Fate_FATE_MISSED, 'w': heddlev1.Fate_FATE_WAITING, 'x': heddlev1.Fate_FATE_FAILED, 'c': heddlev1.Fate_FATE_MISSED}
	ends := map[rune]heddlev1.State{'o': heddlev1.State_STATE_SUCCEEDED, 'b': heddlev1.State_STATE_FAILED, 'r': heddlev1.State_STATE_RUNNING}
	for letters, want := range map[string]string{
		"": "", "ob": "", "sr": "", "sos": "", "rss": "", "rob": "", "ccco": "",
		"bo": "fails 1", "rbbo": "fails 2", "srbo": "fails 1", "xb": "fails 2", "bbbbb": "fails 5+", "ssr": "keeps skipping 2", "wsmsb": "keeps skipping 3",
	} {
		var fires []db.ScheduleFire
		states := map[uid.Workflow]heddlev1.State{}
		for i, letter := range letters {
			run := uid.Workflow{byte(i)}
			f := db.ScheduleFire{FireAt: tables.TimeParam(time.Unix(int64(100-i), 0)), Times: 1, Fate: int16(fates[letter])}
			if letter == 'c' {
				f.Filled = 1
			}
			if state, ran := ends[letter]; ran {
				f.Fate, f.Run, states[run] = int16(heddlev1.Fate_FATE_STARTED), &run, state
			}
			fires = append(fires, f)
		}
		got := ""
		if p := problemOfSchedule("s", fires, states, 5); p != nil {
			got = fmt.Sprint(strings.TrimPrefix(p.GetTitle(), "Schedule s "), " ", p.GetCount().GetN(), map[bool]string{true: "+"}[p.GetCount().GetMore()])
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", letters, got, want)
		}
	}
}
