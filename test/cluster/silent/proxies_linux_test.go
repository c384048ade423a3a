package silent

import (
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"

	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// startProxy runs the row's proxy with the shipped file, in which it replaces only names and addresses.
func (s *site) startProxy() {
	const host = "proxy.test"
	cert := porttest.New(s.t).Issue(s.t, host, func(c *x509.Certificate) { c.DNSNames = []string{host} })
	both := s.write("proxy.pem", s.read(cert.Cert)+s.read(cert.Key))
	// shipped reads a file, and repeats the part that names an engine for each of them.
	shipped := func(name, enginePattern string) string {
		text := regexp.MustCompile(enginePattern).ReplaceAllStringFunc(s.read(harness.Path("deploy/proxy/"+name)), func(one string) string {
			var all strings.Builder
			for _, e := range s.engines {
				all.WriteString(strings.NewReplacer("127.0.0.1", e.ip, "server a ", "server "+e.name+" ").Replace(one))
			}
			return all.String()
		})
		return strings.NewReplacer("/etc/ssl/heddle.example.com.pem", both, "/etc/ssl/heddle.example.com.key", both, "heddle.example.com", host).Replace(text)
	}
	const serverLine = `server .*127\.0\.0\.1:7400.*\n`
	p := rig.Program{Name: s.row.proxy}
	switch s.row.proxy {
	case "nginx":
		config := fmt.Sprintf("daemon off; master_process off; pid %s; error_log stderr; events {} http { access_log off;\n%s}", s.path("nginx.pid"), shipped("nginx.conf", serverLine))
		p.Args = []string{"nginx", "-e", "stderr", "-c", s.write("nginx.conf", config)}
	case "haproxy":
		p.Args = []string{"haproxy", "-f", s.write("haproxy.cfg", "global\nmaxconn 1000\n"+shipped("haproxy.cfg", serverLine))}
	case "caddy":
		config := strings.Replace(shipped("Caddyfile", ` \S*127\.0\.0\.1:7400`), host+" {", fmt.Sprintf("%s {\ntls %s %s", host, cert.Cert, cert.Key), 1)
		p.Args = []string{"caddy", "run", "--config", s.write("Caddyfile", "{\nadmin off\n}\n"+config)}
		p.Env = []string{"XDG_DATA_HOME=" + s.dir, "XDG_CONFIG_HOME=" + s.dir}
	}
	s.start(s.network.machines["proxy"], p)
	s.network.drop(permanently, "ip saddr "+s.application.ip+" tcp dport 7400")
	s.t.Setenv("HEDDLE_ENGINE", "https://"+host)
	s.t.Setenv("HEDDLE_TLS_CA", cert.CA)
}

// startPgBouncer runs PgBouncer beside Postgres, with the keepalives that docs/operations/postgres.md recommends.
func (s *site) startPgBouncer() {
	config := s.write("pgbouncer.ini", fmt.Sprintf(`[databases]
* = host=127.0.0.1 user=%s
[pgbouncer]
listen_addr = %s
unix_socket_dir =
user = nobody
auth_type = any
default_pool_size = 70
tcp_keepidle = 15
tcp_keepintvl = 5
tcp_keepcnt = 3
tcp_user_timeout = 30000
`, s.database.User.Username(), hubIP))
	s.start(s.network.machines["hub"], rig.Program{Name: "pgbouncer", Args: []string{"pgbouncer", config}})
	s.database.Host = "hub.test:6432"
}
