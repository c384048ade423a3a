//go:build slow

package sdkmail

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/campaign/email"
	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestRepliesOfProviders(t *testing.T) {
	for i, r := range documentedReplies {
		extension := []string{"PIPELINING", "HELP"}[i%2]
		for step := range strings.FieldsSeq(r.steps) {
			play := func(scene string, test func(*testing.T, documentedReply, string, string)) {
				t.Run(r.text+"/"+step+"/"+scene, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { test(t, r, step, extension) })
				})
			}
			if !r.ofAccount {
				play("many in a row", deadAddressesFailAtOnce)
				continue
			}
			play("to all", noMailIsLost)
			if step != "HELLO" && step != "AUTH" {
				play("to one", oneMailHoldsNoOther)
			}
		}
	}
}

// Two emails are too few to show that a reply concerns the SMTP account, so the worker has to rely on the reply's text.
func TestALetterAndItsAlarmOutlastARefusalOfTheAccount(t *testing.T) {
	for _, r := range []documentedReply{
		{"550 5.4.6 Unusual sending activity detected. Please try after sometime.", ".", true},
		{"553 Relaying disallowed as shop@example.com", ".", true},
		{"550 The example.com domain is not verified. Please, add and verify your domain on https://resend.com/domains", ".", true},
		{"554 5.7.1 <TO>: Recipient address rejected: Policy Rejection- Quota Exceeded.", "RCPT", true},
		{"554 5.7.1 <DATA>: Data command rejected: only 10 messages per day", "DATA", true},
		{"554 5.7.1 <DATA>: Data command rejected: limit of 400 rcpts per 24 hours for client shop@example.com reached", "DATA", true},
		{"550 Domain example.com has exceeded the max emails per hour (500/500 (100.0)) allowed. Message discarded.", "RCPT", true},
		{"550 Domain example.com has exceeded the max defers and failures per hour (5/5 (100)) allowed. Message discarded.", "RCPT", true},
		{`550 Outgoing mail from "shop@example.com" has been suspended.`, "RCPT", true},
		{"550 SMTP AUTH is required for message submission on port 587", "RCPT", true},
		{"550 From header sender domain not verified (example.com)", ".", true},
		{"551 5.7.1 Not authorised to send from this header address", ".", true},
	} {
		for before := range 2 {
			synctest.Test(t, func(t *testing.T) {
				var refusing atomic.Bool
				c := startCampaign(t, 1, r.script(r.steps, func(mailtest.Turn) bool { return refusing.Load() }))
				c.add(before, "first", "")
				c.after(2 * idleFor)
				refusing.Store(true)
				for _, name := range []string{"letter", "alarm"} {
					c.add(1, name, "")
					c.after(5 * time.Minute)
				}
				refusing.Store(false)
				if sent, charged, last := c.after(time.Hour); sent != before+2 {
					t.Errorf("%q after %d mails: %d sent, %d charged: %v", r.text, before, sent, charged, last)
				}
			})
		}
		synctest.Test(t, func(t *testing.T) { oneMailHoldsNoOther(t, r, r.steps, "HELP") })
	}
}

// Without another email to compare with, the reply may be a quota. So it counts only after some time.
func TestOneRefusedMailOnAnIdleWorkerWaitsBrieflyForAnother(t *testing.T) {
	for reply, want := range map[string]string{unexplained: "failed", "451 4.3.0 try again": "retried"} {
		for others, wait := range []time.Duration{15 * time.Minute, 4 * time.Minute} {
			synctest.Test(t, func(t *testing.T) {
				c := startCampaign(t, 1, refusingBad(reply))
				c.add(1, "bad", "")
				if _, charged, last := c.after(wait); charged != 0 {
					t.Errorf("%s: %v", reply, last)
				}
				c.add(others, "reader", "")
				if _, charged, last := c.after(10 * time.Minute); charged != 1 || verdict(last) != want {
					t.Errorf("%s, %d other emails: %v", reply, others, last)
				}
			})
		}
	}
}

// A long list probes the server only occasionally, no matter which worker gets its emails.
func TestRefusedAccountIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCampaign(t, 3, refusingBad(unexplained))
		c.add(400, "bad", "")
		if _, charged, last := c.after(2 * time.Minute); charged > 0 || c.server.Count(".") > 400 {
			t.Errorf("%d charged after %d tries: %v", charged, c.server.Count("."), last)
		}
	})
}

// The server rejects the template of one list.
func TestMailOfAnotherWorkflowPassesAHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCampaign(t, 1, refusingBad(unexplained))
		c.add(5, "bad", "")
		c.after(time.Second)
		c.add(10, "receipt", "")
		if sent, _, last := c.after(time.Second); sent != 10 {
			t.Errorf("%d of 10 were sent during the hold: %v", sent, last)
		}
		if _, charged, last := c.after(25 * time.Hour); charged != 5 {
			t.Errorf("%d of 5 were charged: %v", charged, last)
		}
	})
}

// Emails of other runs are occasionally accepted, but the rejected template never is.
func TestALongListThatIsRefusedAsSpamFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCampaign(t, 1, refusingBad(unexplained))
		c.add(50, "bad", "")
		for range 60 {
			c.after(time.Minute)
			c.add(1, "receipt", "")
		}
		if sent, charged, last := c.after(24 * time.Hour); sent != 60 || charged != 50 {
			t.Errorf("%d of 60 receipts were sent, and %d of 50 letters were charged: %v", sent, charged, last)
		}
	})
}

// A quota that frees one mail now and then does not make the others look bad.
func TestRollingQuotaLosesNoMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var next atomic.Int64
		c := startCampaign(t, 1, func(now mailtest.Turn) string {
			if now.Verb != "." {
				return ""
			}
			if due := next.Load(); time.Now().Unix() < due || !next.CompareAndSwap(due, time.Now().Unix()+600) {
				return "550 5.4.5 Daily user sending limit exceeded"
			}
			return ""
		})
		c.add(10, "reader", "")
		if sent, charged, last := c.after(5 * time.Hour); sent != 10 {
			t.Errorf("%d sent, %d charged: %v", sent, charged, last)
		}
	})
}

// One or two emails behind a quota in unknown words cannot be told from bad addresses at the end of the list.
func TestAQuotaInAnyWordsLosesOnlyALoneRemainder(t *testing.T) {
	const recognized = "550 5.4.5 Daily user sending limit exceeded"
	for _, reply := range []string{"554 Your account is on probation", "550 5.7.1 no", "451 no", recognized, "550 mailbox unavailable"} {
		for _, step := range []string{"MAIL", "RCPT", "."} {
			for _, mails := range []int{11, 12, 21, 23, 34} {
				synctest.Test(t, func(t *testing.T) {
					c := startCampaign(t, 1, quota(step, reply, 10, time.Hour))
					c.add(mails, "reader", "")
					want := mails
					if first, _, _ := c.after(10 * time.Minute); reply != recognized && mails-first < streakLength {
						want = first
					}
					if sent, charged, last := c.after(12 * time.Hour); sent < want || sent+charged != mails {
						t.Errorf("%s at %s: %d of %d sent, %d charged: %v", reply, step, sent, mails, charged, last)
					}
				})
			}
		}
	}
}

func TestAnUnrecognizedQuotaMayLastForDays(t *testing.T) {
	for period, allowed := range map[time.Duration]int{time.Hour: 2, 24 * time.Hour: 50} {
		for _, workers := range []int{1, 3} {
			synctest.Test(t, func(t *testing.T) {
				c := startCampaign(t, workers, quota(".", "550 no", allowed, period))
				c.add(60, "spring", "")
				c.add(60, "summer", "")
				if sent, charged, last := c.after(100 * time.Hour); sent != 120 {
					t.Errorf("%d per %v, %d workers: %d sent, %d charged: %v", allowed, period, workers, sent, charged, last)
				}
			})
		}
	}
}

func TestAHeldCampaignFailsAfterADayWhateverItsSize(t *testing.T) {
	for _, reply := range []string{unexplained, "451 4.7.1 content deferred"} {
		synctest.Test(t, func(t *testing.T) {
			c := startCampaign(t, 1, refusingBad(reply))
			c.add(500, "bad", "")
			_, charged, last := c.after(giveUpAfter - time.Minute)
			if tries := c.server.Count("."); charged > 0 || tries > 2500 { // without the breaker, there would be 50,000
				t.Errorf("%d charged after %d tries: %v", charged, tries, last)
			}
			if _, charged, last := c.after(holdLongest + 2*time.Minute); charged != 500 || !heddle.IsNoRetry(last) || !strings.Contains(last.Error(), reply) {
				t.Errorf("%d charged: %v", charged, last)
			}
			if _, err := c.workers[0].sendFor(t.Context(), heddle.Info{WorkflowID: "bad"}, hello); err != nil {
				t.Errorf("a corrected email: %v", err)
			}
		})
	}
}

func TestAThrottleWithAnyCodeCostsNoMinute(t *testing.T) {
	for _, reply := range []string{
		"550 5.7.0 Requested action not taken: too many emails per second", "550 Too many requests. You can only make 2 requests per second.",
	} {
		synctest.Test(t, func(t *testing.T) {
			c := startCampaign(t, 1, quota(".", reply, 2, time.Second))
			c.add(30, "reader", "")
			if sent, charged, last := c.after(40 * time.Second); sent != 30 {
				t.Errorf("%s: %d sent, %d charged: %v", reply, sent, charged, last)
			}
		})
	}
}

// The reply has passed for other mails, as a quota or a full mailbox does. A dead address gets it for good.
func TestADeadAddressFailsAlthoughItsReplyHasPassed(t *testing.T) {
	for _, step := range []string{"RCPT", "."} {
		synctest.Test(t, func(t *testing.T) {
			c := startCampaign(t, 1, quota(step, "550 refused", 10, time.Minute))
			c.add(25, "reader", "")
			if sent, _, last := c.after(10 * time.Minute); sent != 25 {
				t.Fatalf("at %s: %d sent: %v", step, sent, last)
			}
			c.add(1, "bad", "")
			for range 80 {
				c.after(75 * time.Second)
				c.add(1, "reader", "")
			}
			if sent, charged, last := c.after(time.Second); sent != 105 || charged != 1 {
				t.Errorf("at %s: %d sent, %d charged: %v", step, sent, charged, last)
			}
		})
	}
}

// Three dead addresses in a row look like a quota, but their reply never passes.
func TestAReplyThatNeverPassesFailsItsMails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCampaign(t, 1, documentedReply{text: "550 refused"}.script(".", func(now mailtest.Turn) bool { return now.To != "RCPT TO:<reader4@example.org>" }))
		c.add(3, "reader", "")
		c.after(time.Second)
		c.add(1, "reader", "")
		if sent, charged, last := c.after(25 * time.Hour); sent != 1 || charged != 3 {
			t.Errorf("%d sent, %d charged: %v", sent, charged, last)
		}
	})
}

// A trial is never put off, and its error says what to do.
func TestTrialFailsWithTheCause(t *testing.T) {
	for _, c := range []struct{ verb, reply, want string }{
		{"AUTH", "535 5.7.8 wrong password", "correct the credentials and restart the worker"},
		{"HELLO", "421 4.3.2 shutting down", "421 4.3.2"},
		{"MAIL", "553 5.7.1 not yours", "lets you send as shop@example.com, or change Config.From"},
		{".", "554 Email address is not verified: shop@example.com", "lets you send as shop@example.com"},
		{".", "454 Throttling failure: Daily message quota exceeded", "Daily message quota"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := startCampaign(t, 1, mailtest.At(c.verb, c.reply)).workers[0]
			for node := range 3 {
				_, err := m.sendFor(t.Context(), heddle.Info{Node: node, Headers: map[string]string{email.TrialHeader: "true"}}, hello)
				if !heddle.IsNoRetry(err) || !strings.Contains(err.Error(), c.want) {
					t.Errorf("%s: %v", c.reply, err)
				}
			}
		})
	}
}

func TestResultHasTheReply(t *testing.T) {
	_, m := serveScript(t, mailtest.At(".", "250 Ok 0102018f-7c"))
	if out, err := m.Send(t.Context(), hello); err != nil || out.Reply != "250 Ok 0102018f-7c" {
		t.Errorf("%+v, %v", out, err)
	}
}

func TestReplyToBeyondASCII(t *testing.T) {
	l := hello
	l.Headers = map[string]string{"Reply-To": "jörg@example.org"}
	undeclared := func(now mailtest.Turn) string {
		if now.Verb == "MAIL" && !strings.Contains(now.Line, " SMTPUTF8") {
			t.Errorf("sent with %q", now.Line)
		}
		return ""
	}
	for extension, want := range map[string]string{"SMTPUTF8": "sent", "HELP": "failed"} {
		_, m := serveScript(t, undeclared, extension)
		if _, err := m.Send(t.Context(), l); verdict(err) != want || err != nil && !strings.Contains(err.Error(), "Reply-To") {
			t.Errorf("%s: %v", extension, err)
		}
	}
}
