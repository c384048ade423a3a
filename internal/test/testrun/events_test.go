package testrun

import "testing"

func TestMessagesComeBeforeLogLines(t *testing.T) {
	const (
		logs = "    harness_test.go:15: time=2026-12-01T09:00:00.000Z level=INFO msg=leading\n" +
			"2026/12/01 09:00:00 WARN session lost\n"
		message = "    job_test.go:86: got 1, want 2\n"
	)
	for output, want := range map[string]string{
		message:        message,
		logs + message: message + "The same output with its log lines:\n" + logs + message,
	} {
		if got := messagesFirst(output); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}
