package examples

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/test/harness"
)

func TestProgress(t *testing.T) {
	program := harness.Program(t, "examples/progress")
	ctx, stop := context.WithTimeout(t.Context(), await.Patience)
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
	line, err := bufio.NewReader(out).ReadString('\n')
	site := regexp.MustCompile(`http://\S+`).FindString(line)
	if err != nil || site == "" {
		t.Fatalf("the first line: %q, %v", line, err)
	}
	page := fetch(t, http.MethodGet, site, "", "", "")
	is := regexp.MustCompile(`engine = "(.+?)", token = "(.+?)"`).FindStringSubmatch(page)
	if is == nil {
		t.Fatal(page)
	}
	url := strings.ReplaceAll(is[1], `\/`, "/") + "/heddle.v1.ProgressService/Get"
	answer := ""
	await.Until(t, "the job has succeeded", func() bool {
		seen := regexp.MustCompile(`"seen":\s*"(\w+)"`).FindStringSubmatch(answer + `"seen":""`)
		if seen == nil {
			seen = []string{"", ""}
		}
		answer = fetch(t, http.MethodPost, url, site, is[2], `{"seen": "`+seen[1]+`", "wait": "30s"}`)
		return strings.Contains(answer, "STATE_SUCCEEDED")
	})
}

// fetch calls as a page of a site does.
func fetch(t *testing.T, method, url, origin, token, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header = http.Header{"Origin": {origin}, "Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK || res.Header.Get("Access-Control-Allow-Origin") != origin {
		t.Fatalf("%s: %s %v %v\n%s", url, res.Status, res.Header, err, text)
	}
	return string(text)
}
