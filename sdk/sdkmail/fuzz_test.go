package sdkmail

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/heddle-io/heddle/internal/test/mailtest"
)

// Whatever the server replies at any step, Send returns, and reports success only for an email that it has transmitted.
func FuzzReply(f *testing.F) {
	steps := []string{"HELLO", "EHLO", "AUTH", "MAIL", "RCPT", "DATA", "."}
	for i, r := range documentedReplies {
		f.Add(uint8(i), r.text)
	}
	f.Add(uint8(1), "250-host\r\n250-size 10\r\n250 auth plain")
	f.Add(uint8(2), "334 VXNlcm5hbWU6")
	f.Add(uint8(6), "250-queued")
	f.Fuzz(func(t *testing.T, number uint8, reply string) {
		step := steps[int(number)%len(steps)]
		lines := strings.Split(reply, "\n")
		for _, line := range lines[:len(lines)-1] {
			if len(line) < 4 || line[3] != '-' {
				t.Skip("this input is several replies, so the extra ones would answer later commands")
			}
		}
		synctest.Test(t, func(t *testing.T) {
			server := mailtest.NewScripted()
			mailer := mailersOverPipes(t, server, 1, mailtest.At(step, reply))[0]
			_, err := mailer.Send(t.Context(), hello)
			transmitted := server.Count(".")
			isRejected := step == "." && reply != "" && reply[0] != '2'
			if transmitted > 1 || err == nil && (transmitted == 0 || isRejected) {
				t.Errorf("%q at %s: transmitted %d times, and returned %v", reply, step, transmitted, err)
			}
		})
	})
}
