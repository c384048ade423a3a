package admin

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// Only the leader knows that a node is dead, so the page must not stay with the node that answered during the election.
func TestThePageFollowsTheLeaderAfterASlowElection(t *testing.T) {
	for name, serve := range map[string]func(*testing.T, *rig.Cluster, *rig.Node) string{
		"on a follower": func(_ *testing.T, _ *rig.Cluster, n *rig.Node) string { return n.URL() },
		"behind nginx":  func(t *testing.T, c *rig.Cluster, _ *rig.Node) string { return startShippedNginx(t, c) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			if name == "behind nginx" {
				rounds.Long(t)
			}
			ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
			defer cancel()
			c := &rig.Cluster{Dir: t.TempDir(), Postgres: enginetest.Database(t), Net: rig.NewNetwork(), TTL: time.Minute, Direct: true, Anonymous: engine.RoleViewer}
			t.Cleanup(c.Net.Close)
			t.Cleanup(func() {
				for _, n := range c.Nodes {
					if n.Process().Alive() {
						n.Process().Kill()
					}
				}
			})
			must(c.Found(3))
			leader, err := c.StartAll(ctx)
			must(err)
			followers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *rig.Node) bool { return n == leader })
			shown, frozen := followers[0], followers[1]
			must(c.AwaitMember(ctx, shown))
			must(c.AwaitMember(ctx, frozen))
			p := open(t, serve(t, c, shown), "/cluster", laptop)
			p.sees("3 voters, 2 needed", "Live")

			frozen.Process().Stop()
			leader.Process().Kill()
			p.sees("The cluster has no leader")
			frozen.Process().Continue()
			winner, err := c.AwaitLeader(ctx, leader)
			must(err)
			warns := fmt.Sprintf(`document.querySelector(".warnings")?.innerText.includes("Engine %s does not respond")`, leader.ID)
			p.until(warns)

			// Whichever node has won, the page also follows a transfer to the other one.
			next := followers[1-slices.Index(followers, winner)]
			await.NoError(t, "the leadership is transferred", func() error { return c.TransferTo(ctx, winner, next.ID) })
			p.until(fmt.Sprintf(`document.querySelector(".foot").innerText.includes("%s ·") && %s`, next.ID, warns))
		})
	}
}

// startShippedNginx runs nginx with deploy/proxy/nginx.conf in front of all nodes, without TLS, and returns its URL.
func startShippedNginx(t *testing.T, c *rig.Cluster) string {
	t.Helper()
	program, dir, addr := installed.Program(t, "nginx"), t.TempDir(), porttest.Addrs(t, 1)[0]
	shipped, err := os.ReadFile(harness.Path("deploy/proxy/nginx.conf"))
	if err != nil {
		t.Fatal(err)
	}
	var servers, tempPaths strings.Builder
	for _, n := range c.Nodes {
		fmt.Fprintf(&servers, "server %s;\n", n.Listen)
	}
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		fmt.Fprintf(&tempPaths, "%s_temp_path %s/%s;\n", kind, dir, kind)
	}
	site := strings.NewReplacer("server 127.0.0.1:7400;", servers.String(), "listen 443 ssl http2;", "listen "+addr+";", "ssl_certificate", "# ").Replace(string(shipped))
	config := filepath.Join(dir, "nginx.conf")
	text := fmt.Sprintf("daemon off;\nmaster_process off;\npid %s/pid;\nevents {}\nhttp {\naccess_log off;\n%s%s}\n", dir, tempPaths.String(), site)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	nginx, err := rig.Start(rig.Program{Name: "nginx", Path: program, Args: []string{"-e", "stderr", "-p", dir, "-c", config}, Log: filepath.Join(dir, "log")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nginx.Kill)
	await.NoError(t, "nginx listens", func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return "http://" + addr
}
