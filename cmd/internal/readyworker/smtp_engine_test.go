package readyworker

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/mailtest"
)

// streakLength is how many emails the mailer tries before it holds back the others.
const streakLength = 3

// Through an engine: neither a stop nor a quota makes a mail go twice, or costs an attempt.
func TestMailsWithAnEngine(t *testing.T) {
	c := startEngine(t)
	job := func(queue, uses string) string {
		return fmt.Sprintf(`{"job": {"kind": "smtp", "queue": %q, "uses": [%s], "argsJson": "{\"to\": \"ann@b.c\", \"text\": \"t\"}",
			"options": {"retry": {"attempts": 1}}}}`, queue, uses)
	}
	for queue, want := range map[string]string{"answered": "STATE_SUCCEEDED", "silent": "STATE_FAILED"} {
		arrived, answer := make(chan bool, 2), make(chan bool)
		s := mailtest.ServeScript(t, func(now mailtest.Turn) string {
			if now.Verb == "." {
				arrived <- true
				<-answer
			}
			return ""
		})
		wait := map[string]string{"answered": "1m", "silent": "0"}[queue]
		w := startWorker(t, c, smtpFlags(s.Addr, "--queues", queue, "--stop-wait", "0", "--smtp-stop-wait", wait)...)
		id := c.submit(job(queue, ""))
		await.Receive(t, "a call arrives", arrived)
		w.stop()
		await.Until(t, "the worker stops", func() bool { return strings.Contains(w.log.String(), "worker stopping") })
		if queue == "silent" {
			c.wait(id)
		}
		close(answer)
		w.end()
		if j := c.job(id, 1); j.State != want || strings.Contains(j.Error, errcode.MayHaveBeenDelivered) != (queue == "silent") || s.Count(".") != 1 {
			t.Errorf("%s: %+v, %v", queue, j, s.Seen())
		}
	}

	for queue, uses := range map[string]string{"named": `"smtp/shop"`, "unnamed": ""} {
		var full atomic.Bool
		full.Store(true)
		s := mailtest.ServeScript(t, func(now mailtest.Turn) string {
			if full.Load() {
				return mailtest.At(".", "550 5.4.5 Daily user sending limit exceeded")(now)
			}
			return ""
		})
		id := c.submit(`{"graph": {"nodes": [` + strings.Repeat(job(queue, uses)+",", 19) + job(queue, uses) + `]}}`)
		w := startWorker(t, c, smtpFlags(s.Addr, "--queues", queue)...)
		await.Until(t, "the mails are held back", func() bool { return strings.Contains(w.log.String(), "mails held back") })
		await.Until(t, "the mails wait", func() bool { return uses != "" || len(c.job(id, 20).Attempts) > 0 })
		w.end()
		if s.Count(".") > 4+streakLength || strings.Count(w.log.String(), "mails held back") != 1 {
			t.Errorf("%s: %v; log:\n%s", queue, s.Seen(), w.log)
		}
		full.Store(false)
		w = startWorker(t, c, smtpFlags(s.Addr, "--queues", queue)...)
		if state := c.wait(id); state != "STATE_SUCCEEDED" || s.Mails() != 20 {
			t.Errorf("%s: %s, %d mails", queue, state, s.Mails())
		}
		w.end()
	}
}

// With a corrected password, a new worker does not sit out the ten minutes of the old one. What a person has closed stays closed.
func TestCorrectedSettingsTakeEffectAtOnce(t *testing.T) {
	c := startEngine(t)
	c.call(&struct{}{}, "LimitService/Close", `{"resource": "smtp/by-hand", "for": "3600s"}`)
	wrong := mailtest.ServeScript(t, mailtest.At("AUTH", "535 5.7.8 wrong password"))
	right := mailtest.ServeScript(t, mailtest.At("", ""))
	w := startWorker(t, c, smtpFlags(wrong.Addr, "--smtp-user", "shop")...)
	var ids []string
	for _, uses := range []string{`"smtp/shop"`, "", ""} {
		id := c.submit(`{"job": {"kind": "smtp", "uses": [` + uses + `], "argsJson": "{\"to\": \"ann@b.c\", \"text\": \"t\"}"}}`)
		await.Until(t, "the mail waits, and says why", func() bool {
			var why struct{ Reasons []struct{ Text string } }
			c.call(&why, "JobService/Explain", `{"id": "%s/1"}`, id)
			return strings.Contains(fmt.Sprint(why), "535 5.7.8 wrong password; correct the credentials")
		})
		ids = append(ids, id)
	}
	w.end()
	w = startWorker(t, c, smtpFlags(right.Addr)...)
	defer w.end()
	for _, id := range ids {
		if state := c.wait(id); state != "STATE_SUCCEEDED" {
			t.Error(state)
		}
	}
	var limits struct {
		Closed []struct{ Resource, Cause string }
	}
	c.call(&limits, "LimitService/List", `{}`)
	if fmt.Sprint(limits.Closed) != "[{smtp/by-hand closed by anonymous}]" || wrong.Count("AUTH") != 1 {
		t.Errorf("closed: %v, after %d wrong logins", limits.Closed, wrong.Count("AUTH"))
	}
}

// Mails that are refused for their content return behind the others, and so in a row. No worker takes that for a refusal
// of the account, even if another one has seen their first refusals.
func TestScatteredRefusalsWithSeveralWorkers(t *testing.T) {
	c := startEngine(t)
	s := mailtest.ServeScript(t, rejectBadAsSpam)
	for range 2 {
		defer startWorker(t, c, smtpFlags(s.Addr)...).end()
	}
	var nodes []string
	for i := range 200 {
		name := "reader"
		if i < 120 && i%10 == 0 {
			name = "bad"
		}
		nodes = append(nodes, fmt.Sprintf(`{"job": {"kind": "smtp", "uses": ["smtp/shop"], "argsJson": "{\"to\": \"%s%d@b.c\", \"text\": \"t\"}"}}`, name, i))
	}
	id := c.submit(`{"graph": {"nodes": [` + strings.Join(nodes, ",") + `]}}`)
	if state := c.wait(id); state != "STATE_FAILED" || s.Mails() != 188 {
		t.Errorf("%s, %d mails", state, s.Mails())
	}
}

func TestHeldEmailsDoNotUseUpARateLimit(t *testing.T) {
	c := startEngine(t)
	s := mailtest.ServeScript(t, rejectBadAsSpam)
	c.call(new(struct{}), "LimitService/Put", `{"limit": {"match": "smtp/x", "rate": 60, "per": "86400s"}}`)
	job := func(to string) string {
		return fmt.Sprintf(`{"job": {"kind": "smtp", "uses": ["smtp/x"], "argsJson": "{\"to\": \"%s@b.c\", \"text\": \"t\"}"}}`, to)
	}
	var nodes []string
	for i := range 200 {
		nodes = append(nodes, job(fmt.Sprint("bad", i)))
	}
	c.submit(`{"graph": {"nodes": [` + strings.Join(nodes, ",") + `]}}`)
	reset := c.submit(job("ann"))
	defer startWorker(t, c, smtpFlags(s.Addr, "--smtp-connections", "2")...).end()
	if state := c.wait(reset); state != "STATE_SUCCEEDED" || s.Mails() != 1 {
		t.Errorf("%s, %d emails", state, s.Mails())
	}
}

func rejectBadAsSpam(now mailtest.Turn) string {
	if now.Verb == "." && strings.Contains(now.To, "<bad") {
		return "554 5.7.1 looks like spam"
	}
	return ""
}
