package cli

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
)

func TestTrialIsSentNowOrNever(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	letter := func(queue string) string {
		return o.write(queue+".yaml", "name: t\njobs:\n  mail: {kind: smtp, queue: "+queue+", uses: smtp/shop, args: {to: a@example.com, text: t}}\n")
	}
	wantNothingOpen := func() {
		t.Helper()
		if got := o.heddle("", "list", "--state", "available,scheduled,retryable,failed", "-q"); got.code != exitDone || got.out != "" {
			t.Fatalf("still open: %s%s", got.out, got.err)
		}
	}

	// No worker serves this queue yet.
	file := letter("unreachable")
	o.want(o.heddle("", "run", file, "--try", "me@example.com", "--timeout", "100ms"), exitTimeout, "the test send was cancelled")
	printed, interrupt, code := background(t, "-e", o.url, "run", file, "--try", "me@example.com")
	printed.await(t, "sending 1 email")
	interrupt()
	await.Receive(t, "the exit after Ctrl+C", code)
	if text := printed.String(); !strings.Contains(text, "the test send was cancelled") || strings.Contains(text, "continues") {
		t.Errorf("after Ctrl+C: %s", text)
	}
	wantNothingOpen()

	hangsUp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		if conn, err := hangsUp.Accept(); err == nil {
			conn.Close()
		}
	})
	defer accepting.Wait()
	defer hangsUp.Close()
	startWorker(t, "--engine", o.url, "--queues", "unreachable", "--smtp-addr", hangsUp.Addr().String(), "--smtp-from", "shop@example.com")
	o.want(o.heddle("", "run", file, "--try", "me@example.com"), exitFailed, "it has closed the connection")
	wantNothingOpen()

	// The failed trial has closed nothing.
	file = letter("default")
	o.want(o.heddle("", "run", file, "--try", "me@example.com"), exitDone)
	o.want(o.heddle("", "limit", "close", "smtp/shop", "--for", "1h"), exitDone)
	o.want(o.heddle("", "run", file, "--try", "me@example.com"), exitFailed, "smtp/shop is closed until", "the cause: closed by", "heddle limit open smtp/shop")
	wantNothingOpen()
	o.wantMails("me")
}
