package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

func TestTokenRotation(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	before := "\ufeff# the shop\r\nada viewer sha256:" + strings.Repeat("ab", 32) + " # on call\r\n"
	if err := os.WriteFile(path, []byte(before), 0o640); err != nil {
		t.Fatal(err)
	}
	run := func(command string, code int, says string, more ...string) string {
		t.Helper()
		got := call(t, nil, append(strings.Fields(command), more...)...)
		if got.code != code || !strings.Contains(got.out+got.err, says) {
			t.Errorf("%s: exit code %d, want %d and %q in:\n%s%s", command, got.code, code, says, got.out, got.err)
		}
		return strings.TrimSpace(got.out)
	}
	token := func(command string, code int, says string) string {
		t.Helper()
		return run("token "+command, code, says, "--file", path)
	}
	oldInfo, _ := os.Stat(path)
	leaked := token("create web submitter --queues shop,shop-* --expires 1d -q", exitDone, "")
	old := token("rotate web --overlap 0s --expires never -q", exitDone, "")
	current := token("rotate web --expires 90d -q", exitDone, "")
	token("rotate ada", exitDone, "token: ")

	token("create web viewer", exitRefused, "already in the file")
	token("create x viewer --queues=", exitUsage, "--queues is empty")
	token("create x viewer --tenant=", exitUsage, "--tenant is empty")
	token("create x viewer --expires 2020-01-01", exitUsage, "has passed")
	token("rotate web", exitUsage, "has an expiry")
	token("rotate nobody", exitRefused, "has no token")
	token("list", exitDone, "queues=shop,shop-*")
	token("list -o json", exitDone, `"queues":["shop","shop-*"]`)
	if names := token("list -q", exitDone, ""); names != "ada\nweb\nweb\nada" {
		t.Errorf("the file has %q", names)
	}
	text, _ := os.ReadFile(path)
	info, _ := os.Stat(path)
	if strings.Count(string(text), "\r\n") != 5 || !strings.Contains(string(text), "Z # on call\r\n") || info.Mode() != oldInfo.Mode() {
		t.Errorf("the file has the mode %v, and is %q", info.Mode(), text)
	}

	url, _ := startEngine(t, func(c *engine.Config) { c.Tokens = path })
	submit := "submit good --queue shop --unique " + NewID() + " --engine " + url + " --token "
	run(submit+leaked, exitRefused, "does not recognize the token")
	run(submit+old, exitDone, "was submitted")
	run(submit+current, exitDone, "already holds the unique key")
	run(submit+current+" --queue billing", exitRefused, "web is limited to queues=shop,shop-*")
}

func TestCommandsWithRestrictedTokens(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	secrets := map[string]string{}
	for _, role := range []string{"submitter", "operator"} {
		secrets[role] = strings.TrimSpace(call(t, nil, "token", "create", role, role, "--queues", "shop", "--file", path, "-q").out)
	}
	url, _ := startEngine(t, func(c *engine.Config) { c.Tokens = path })
	as := func(role, command string) string {
		t.Helper()
		got := call(t, []string{"HEDDLE_ENGINE=" + url, "HEDDLE_TOKEN=" + secrets[role]}, strings.Fields(command)...)
		if got.code != exitDone {
			t.Errorf("%s by the %s: exit code %d\n%s%s", command, role, got.code, got.out, got.err)
		}
		return strings.TrimSpace(got.out)
	}
	id := as("submitter", "submit cart --queue shop --unique cart-7 -q")
	as("submitter", "explain "+id[:13])
	for _, command := range []string{
		"list queue:shop", "show " + id[:13], "show cart-7", "logs " + id, "queue pause shop",
		"cancel --dry-run " + id, "cancel --force --yes " + id, "retry --yes " + id, "cancel --yes cart-7",
		"status", "flows", "approval list", "worker list", "list", "list --by error", "list --by workflow", "list queue:sh*", "schedule list", "kind defaults",
		"retry --yes kind:cart", "cancel --yes cart",
	} {
		as("operator", command)
	}
	wantSaid(t, url, "delete --yes cart-7 --token "+secrets["operator"], exitDone, "deleted")
}

func TestWorkflowFilesWithRestrictedTokens(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	callers := []struct{ nameAndRights, adviceOnLimits, noteOnWorkers, secret string }{
		{nameAndRights: "web submitter", adviceOnLimits: `remove "limits" from the file`, noteOnWorkers: "cannot list workers"},
		{nameAndRights: "acme operator --tenant acme", adviceOnLimits: `remove "limits" from the file`, noteOnWorkers: "cannot list workers"},
		{nameAndRights: "shop operator --queues default", adviceOnLimits: "limit set bank --running 3", noteOnWorkers: "no worker is allowed to read files"},
	}
	for i, caller := range callers {
		args := append(strings.Fields("token create -q "+caller.nameAndRights), "--file", path)
		callers[i].secret = strings.TrimSpace(call(t, nil, args...).out)
	}
	o := bareOffice(t, func(c *engine.Config) { c.Tokens = path })
	nap := o.write("nap.yaml", "{name: nap, jobs: {nap: {sleep: 500ms}}}")
	chain := o.write("chain.yaml", "{name: chain, once: false, jobs: {later: {run: nap.yaml}}}")
	limited := o.write("limited.yaml", "{name: limited, limits: {bank: {running: 3}}, jobs: {pay: {kind: pay, uses: bank}}}")
	for i, caller := range callers {
		once := o.write("once.yaml", fmt.Sprintf("{name: once, once: key-%d, jobs: {nap: {sleep: 1ms}}}", i))
		o.want(o.heddle("", "run", once, "--token", caller.secret), exitDone, "succeeded in")
		o.want(o.heddle("", "run", once, "--token", caller.secret), exitDone, "attached to the existing run")
		o.want(o.heddle("yes\n", "run", nap, "--token", caller.secret), exitDone, "succeeded in")
		o.want(o.heddle("", "run", chain, "--dry-run", "--token", caller.secret), exitDone, caller.noteOnWorkers)
		o.want(o.heddle("", "run", chain, "--no-wait", "--token", caller.secret), exitDone, "is submitted")
		refused := o.heddle("", "run", limited, "--no-wait", "--token", caller.secret)
		o.want(refused, exitRefused, caller.adviceOnLimits)
		if strings.Contains(refused.err, "send a token") {
			t.Errorf("%s has sent a token, and is told: %s", caller.nameAndRights, refused.err)
		}
	}
}
