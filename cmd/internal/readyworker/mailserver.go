package readyworker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/wneessen/go-mail/smtp"

	"github.com/heddle-io/heddle/cmd/internal/compose"
	"github.com/heddle-io/heddle/internal/cafile"
	"github.com/heddle-io/heddle/internal/loopback"
)

// mailer is the mail server a worker sends through.
type mailer struct {
	addr, user, password, security, from, bounceTo string
	// tokenFile has an access token, which is then used in place of a password.
	tokenFile string
	// helo is the name that the worker gives itself; empty: see greeting.
	helo string
	// allowPlaintext lets the password go over a connection that others may read.
	allowPlaintext bool
	// roots are the CAs of the server's certificate. If nil, the system's are used.
	roots *cafile.File
	// stopWait is how long the answer to a mail is awaited once the worker has ended its job.
	stopWait time.Duration
	// maxBody is the most that an engine takes as the arguments of a job.
	maxBody  int
	pool     *pool
	evidence *evidence
	dial     func(ctx context.Context, network, address string) (net.Conn, error)
}

// hostName is a complete one; RFC 5321 (4.1.4) wants no other in a greeting.
var hostName = regexp.MustCompile(`^([A-Za-z0-9-]+\.)+[A-Za-z0-9-]*[A-Za-z][A-Za-z0-9-]*$`)

// check gives the faults of the flags.
func (m mailer) check() (faults []error) {
	if m.addr == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(m.addr)
	if err != nil || host == "" || port == "" {
		faults = append(faults, fmt.Errorf("--smtp-addr: %q is not host:port", m.addr))
	}
	switch m.security {
	case "starttls", "tls", "none":
	default:
		faults = append(faults, fmt.Errorf("--smtp-security: %q is not starttls, tls or none", m.security))
	}
	if _, err := mail.ParseAddress(m.from); m.from != "" && err != nil {
		faults = append(faults, fmt.Errorf("--smtp-from: %q: %w", m.from, err))
	}
	if _, err := compose.ParseAddress("--smtp-bounce-to", m.bounceTo); m.bounceTo != "" && m.bounceTo != "<>" && err != nil {
		faults = append(faults, err)
	}
	if strings.ContainsFunc(m.helo, func(r rune) bool { return r <= ' ' || r > '~' }) {
		faults = append(faults, fmt.Errorf("--smtp-helo: %q is not a host name such as worker.example.com", m.helo))
	}
	if m.user != "" && m.security == "none" && !m.allowPlaintext && !loopback.IsHost(host) {
		faults = append(faults, errors.New("--smtp-security=none would send the password unencrypted; use starttls or tls, or set --smtp-allow-plaintext if nobody else can read along"))
	}
	if m.tokenFile != "" && m.user == "" {
		faults = append(faults, errors.New("--smtp-token-file needs --smtp-user, the account to which the token belongs"))
	}
	if m.pool.connections < 1 {
		faults = append(faults, fmt.Errorf("--smtp-connections: %d is less than 1", m.pool.connections))
	}
	if m.pool.mails < 1 {
		faults = append(faults, fmt.Errorf("--smtp-mails-per-connection: %d is less than 1", m.pool.mails))
	}
	if m.stopWait < 0 {
		faults = append(faults, fmt.Errorf("--smtp-stop-wait: %v is negative", m.stopWait))
	}
	if m.roots != nil && m.security == "none" {
		faults = append(faults, errors.New("--smtp-ca has no effect with --smtp-security=none; use starttls or tls"))
	}
	return faults
}

// openWait is how long it may take to connect and log in.
const openWait = time.Minute

// connect opens a connection, secures it and logs in. It is broken off when ctx ends.
func (m mailer) connect(ctx context.Context) (*connection, *setback) {
	ctx, cancel := context.WithTimeoutCause(ctx, openWait, errors.New("it has not answered within a minute; check --smtp-addr and --smtp-security"))
	defer cancel()
	socket, err := m.dial(ctx, "tcp", m.addr)
	if err != nil {
		return nil, &setback{connecting, fmt.Errorf("%w; check --smtp-addr, and that the server is running and no firewall is in the way", err)}
	}
	c := &connection{socket: socket, stopWait: m.stopWait}
	c.watch(ctx)
	defer c.release()
	at := connecting
	c.Client, err = m.open(patient{socket})
	if err == nil && m.user != "" {
		at, err = loggingIn, m.authenticate(c.Client)
	}
	if err != nil {
		c.close()
		return nil, &setback{at, because(ctx, withTLSAdvice(err))}
	}
	return c, nil
}

// withTLSAdvice adds the way out to an error of securing a connection.
func withTLSAdvice(err error) error {
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w; if the server has a CA of its own, name its file in --smtp-ca", err)
	case errors.As(err, new(x509.HostnameError)):
		return fmt.Errorf("%w; in --smtp-addr, use a name for which the certificate is valid", err)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%w; check this machine's clock, or ask for the server's certificate to be renewed", err)
	case errors.As(err, new(tls.RecordHeaderError)):
		return fmt.Errorf("%w; this port does not begin with TLS, so use --smtp-security=starttls", err)
	}
	return err
}

func (m mailer) open(conn net.Conn) (*smtp.Client, error) {
	conf := &tls.Config{ServerName: m.host(), RootCAs: m.roots.Pool()}
	greeting := m.greeting(conn.LocalAddr())
	if m.security == "tls" {
		conn = tls.Client(conn, conf)
	}
	c, err := smtp.NewClient(conn, m.host())
	if err != nil {
		return nil, err
	}
	if err := c.Hello(greeting); err != nil {
		return nil, err
	}
	if m.security != "starttls" {
		return c, nil
	}
	if offered, _ := c.Extension("STARTTLS"); !offered {
		return nil, errors.New("it does not offer STARTTLS; use a port with TLS and --smtp-security=tls or, for a relay on this machine, --smtp-security=none")
	}
	return c, c.StartTLS(conf)
}

func (m mailer) host() string {
	host, _, _ := net.SplitHostPort(m.addr) // check has looked at it
	return host
}

// greeting is the name for EHLO: the machine's if it is complete, else its address
// (RFC 5321, 4.1.4). Some servers hang up on localhost.
func (m mailer) greeting(local net.Addr) string {
	if m.helo != "" {
		return m.helo
	}
	if name, err := os.Hostname(); err == nil && hostName.MatchString(name) && !strings.HasPrefix(name, "localhost.") {
		return name
	}
	ip, _, _ := net.SplitHostPort(local.String())
	if strings.Contains(ip, ":") {
		ip, _, _ = strings.Cut("IPv6:"+ip, "%")
	}
	return "[" + ip + "]"
}
