package examples

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/test/harness"
)

// Both replicas take orders. When one is killed, the other ships all of them.
func TestShop(t *testing.T) {
	program := harness.Program(t, "examples/shop")
	ctx, stop := context.WithTimeout(t.Context(), 3*time.Minute)
	defer stop()
	cmd := exec.CommandContext(ctx, program)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = await.Patience
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		stop()
		if err := cmd.Wait(); !cmd.ProcessState.Success() {
			t.Errorf("after Ctrl+C: %v", err)
		}
	}()
	lines := bufio.NewScanner(out)
	next := func(pattern string) []string {
		t.Helper()
		for re := regexp.MustCompile(pattern); lines.Scan(); {
			if found := re.FindStringSubmatch(lines.Text()); found != nil {
				return found
			}
		}
		t.Fatalf("the output has ended without %q", pattern)
		return nil
	}
	password := next(`password (\w+)`)[1]
	replicas := [][]string{next(`^replica (\d+): (\S+)/`), next(`^replica (\d+): (\S+)/`)}
	call := func(method, url, password, form string, want int) string {
		t.Helper()
		req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(form))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.SetBasicAuth("admin", password)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if err != nil || res.StatusCode != want {
			t.Fatalf("%s %s: %s, %v: %s", method, url, res.Status, err, body)
		}
		return string(body)
	}

	for _, r := range replicas {
		call(http.MethodGet, r[2]+"/admin/", "wrong", "", http.StatusUnauthorized)
		call(http.MethodGet, r[2]+"/admin/", password, "", http.StatusOK)
		call(http.MethodPost, r[2]+"/orders", "", "item=<i>Scarf", http.StatusOK)
		spans, traces := map[string]bool{}, map[string]bool{}
		for range 3 {
			span := next(`^trace (\w+)  replica \d+  (\S+ \S+)`)
			traces[span[1]], spans[span[2]] = true, true
		}
		if len(traces) != 1 || !spans["POST /orders"] || !spans["process order.charge"] || !spans["process order.ship"] {
			t.Errorf("one order has the spans %v in the traces %v", spans, traces)
		}
	}

	const more = 20
	for i := range more {
		call(http.MethodPost, replicas[i%2][2]+"/orders", "", "item=Hat", http.StatusOK)
	}
	pid, _ := strconv.Atoi(replicas[0][1])
	victim, err := os.FindProcess(pid)
	if err == nil {
		err = victim.Kill()
	}
	if err != nil {
		t.Fatal(err)
	}
	call(http.MethodPost, replicas[1][2]+"/orders", "", "item=Coat", http.StatusOK)
	var shipped string
	await.Until(t, "all orders are shipped", func() bool {
		shipped = call(http.MethodGet, replicas[1][2], "", "", http.StatusOK)
		return strings.Count(shipped, "<b>shipped</b>") == more+3
	})
	if strings.Contains(shipped, "<i>") {
		t.Error("an item became markup")
	}
}

// River's set-up takes 35 lines.
func TestSetUpOfTheShopIsShort(t *testing.T) {
	source, err := os.ReadFile("shop/replica.go")
	if err != nil {
		t.Fatal(err)
	}
	_, function, found := strings.Cut(string(source), "\nfunc replica(")
	if n := strings.Count(function, "\n"); !found || n > 35 {
		t.Errorf("the function replica has %d lines", n)
	}
}
