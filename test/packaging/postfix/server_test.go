// Package postfix_test sends campaigns through a real Postfix. It listens on loopback, and delivers only to a local
// mailbox, without DNS or relaying.
package postfix_test

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

const mainCF = `compatibility_level = 3.6
queue_directory = $config_directory/queue
data_directory = $config_directory/data
maillog_file_prefixes = $config_directory
maillog_file = $config_directory/log
myhostname = mail.shop.test
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
mydestination =
alias_maps =
default_transport = error
relay_transport = error
smtpd_relay_restrictions = reject_unauth_destination
smtpd_peername_lookup = no
virtual_mailbox_domains = shop.test
virtual_mailbox_base = $config_directory/mail
virtual_mailbox_maps = static:inbox/
virtual_uid_maps = static:65534
virtual_gid_maps = static:65534
header_checks = regexp:{ {/^Subject: spam/ REJECT} }
smtpd_tls_security_level = encrypt
smtpd_tls_chain_files = $config_directory/key.pem $config_directory/cert.pem
smtpd_sasl_auth_enable = yes
smtpd_sasl_type = dovecot
smtpd_client_event_limit_exceptions =
anvil_rate_time_unit = 5s
in_flow_delay = 0
`

const masterCF = ` inet n - n - - smtpd
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
tlsmgr unix - - n 1000? 1 tlsmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
trace unix - - n - 0 bounce
proxymap unix - - n - - proxymap
error unix - - n - - error
virtual unix - n n - - virtual
anvil unix - - n - 1 anvil
postlog unix-dgram n - n - 1 postlogd
`

type server struct{ dir, addr string }

// startPostfix starts a separate instance, with one more line in its main.cf.
func startPostfix(t *testing.T, setting string) server {
	postfix := installed.Program(t, "postfix", "/usr/sbin/postfix")
	if os.Geteuid() != 0 {
		t.Skip("Postfix needs root")
	}
	// Postfix's own user could not enter t.TempDir.
	s := server{must(os.MkdirTemp("/tmp", "heddle-postfix-")), porttest.Addrs(t, 1)[0]}
	t.Cleanup(func() { os.RemoveAll(s.dir) })
	run := func(program string, args ...string) {
		cmd := exec.Command(program, args...)
		cmd.Dir = s.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s%s", cmd, err, out, s.log())
		}
	}
	run("install", "-d", "-m", "755", ".", "queue")
	run("install", "-d", "-o", "65534", "mail")
	run(installed.Program(t, "openssl"), "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "key.pem", "-out", "cert.pem",
		"-subj", "/CN=mail.shop.test", "-addext", "subjectAltName=IP:127.0.0.1")
	must(0, os.WriteFile(s.dir+"/main.cf", fmt.Appendf(nil, "%ssmtpd_sasl_path = inet:%s\n%s\n", mainCF, serveLogins(t), setting), 0o644))
	must(0, os.WriteFile(s.dir+"/master.cf", []byte(s.addr+masterCF), 0o644))
	run(postfix, "-c", s.dir, "start")
	t.Cleanup(func() { run(postfix, "-c", s.dir, "stop") })
	return s
}

// serveLogins accepts every login, in the protocol by which Postfix asks Dovecot.
func serveLogins(t *testing.T) (addr string) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				fmt.Fprint(conn, "VERSION\t1\t0\nMECH\tPLAIN\tplaintext\nSPID\t1\nCUID\t1\nDONE\n")
				for lines := bufio.NewScanner(conn); lines.Scan(); {
					if fields := strings.Split(lines.Text(), "\t"); fields[0] == "AUTH" {
						fmt.Fprintf(conn, "OK\t%s\tuser=shop\n", fields[1])
					}
				}
			}()
		}
	}()
	return l.Addr().String()
}

func (s server) log() string {
	text, _ := os.ReadFile(s.dir + "/log")
	return string(text)
}

// wantDelivered checks that so many people have got exactly one email each.
func (s server) wantDelivered(t *testing.T, want int) {
	t.Helper()
	var files []string
	await.Until(t, "the emails are in the mailbox", func() bool {
		queued := len(must(filepath.Glob(s.dir+"/queue/incoming/*"))) + len(must(filepath.Glob(s.dir+"/queue/active/*")))
		files = must(filepath.Glob(s.dir + "/mail/inbox/new/*"))
		return queued == 0 && len(files) >= want
	})
	people := map[string]bool{}
	for _, file := range files {
		people[must(mail.ReadMessage(bytes.NewReader(must(os.ReadFile(file))))).Header.Get("To")] = true
	}
	if len(files) != want || len(people) != want {
		t.Errorf("%d people have got %d emails, want %d", len(people), len(files), want)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
