package sdkmail

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/wneessen/go-mail/log"
	"github.com/wneessen/go-mail/smtp"
)

// hostName is a complete one; RFC 5321 (4.1.4) wants no other in a greeting.
var hostName = regexp.MustCompile(`^([A-Za-z0-9-]+\.)+[A-Za-z0-9-]*[A-Za-z][A-Za-z0-9-]*$`)

// openWait is how long it may take to connect and log in.
const openWait = time.Minute

// connect opens a connection, secures it and logs in. It is broken off when ctx ends.
func (m *Mailer) connect(ctx context.Context) (*connection, *setback) {
	ctx, cancel := context.WithTimeoutCause(ctx, openWait, m.cfg.errorf("no response within a minute; check Config.Addr and Config.Security"))
	defer cancel()
	socket, err := m.dial(ctx, "tcp", m.cfg.Addr)
	if err != nil {
		return nil, &setback{connecting, m.cfg.errorf("%w; check Config.Addr, and that the server is running and not blocked by a firewall", err)}
	}
	c := &connection{socket: socket, extensions: extensions{}, stopWait: m.cfg.StopWait}
	c.watch(ctx)
	defer c.release()
	at := connecting
	c.Client, err = m.open(patient{socket}, c.extensions)
	if err == nil && m.cfg.User != "" {
		at, err = loggingIn, m.authenticate(c)
	}
	if err != nil {
		c.close()
		return nil, &setback{at, because(ctx, m.withTLSAdvice(err))}
	}
	return c, nil
}

// withTLSAdvice adds the way out to an error of securing a connection.
func (m *Mailer) withTLSAdvice(err error) error {
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return m.cfg.errorf("%w; if the server uses a private CA, specify the CA certificate in Config.CAFile", err)
	case errors.As(err, new(x509.HostnameError)):
		return m.cfg.errorf("%w; in Config.Addr, use a name for which the certificate is valid", err)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return m.cfg.errorf("%w; check this machine's clock, or ask for the server's certificate to be renewed", err)
	case errors.As(err, new(tls.RecordHeaderError)):
		return m.cfg.errorf("%w; this port does not use implicit TLS, so use Config.Security=starttls", err)
	}
	return err
}

func (m *Mailer) open(conn net.Conn, offered extensions) (*smtp.Client, error) {
	conf := &tls.Config{ServerName: m.host(), RootCAs: m.roots.Pool()}
	greeting := m.greeting(conn.LocalAddr())
	if m.cfg.Security == TLS {
		conn = tls.Client(conn, conf)
	}
	c, err := smtp.NewClient(conn, m.host())
	if err != nil {
		return nil, err
	}
	c.SetLogger(greetingReader{offered: offered})
	c.SetDebugLog(true)
	defer c.SetDebugLog(false)
	if err := c.Hello(greeting); err != nil {
		return nil, err
	}
	if m.cfg.Security != StartTLS {
		return c, nil
	}
	if !offered.offers("STARTTLS") {
		return nil, m.cfg.errorf("it does not offer STARTTLS; use a port with TLS and Config.Security=tls or, for a relay on this machine, Config.Security=none")
	}
	return c, c.StartTLS(conf)
}

// extensions maps the keywords in the server's reply to EHLO, in upper case, to their parameters.
type extensions map[string]string

func (e extensions) offers(keyword string) bool {
	_, ok := e[keyword]
	return ok
}

// greetingReader takes the extensions from go-mail's debug log, the only place where it reveals the reply to EHLO. Its
// own lookup misses keywords in lower case, which RFC 5321 (2.4) allows.
type greetingReader struct {
	log.Logger // the SMTP client calls only Debugf
	offered    extensions
}

func (g greetingReader) Debugf(entry log.Log) {
	clear(g.offered) // only the last reply counts
	for _, line := range strings.Split(fmt.Sprintf(entry.Format, entry.Messages...), "\n")[1:] {
		keyword, parameters, _ := strings.Cut(line, " ")
		g.offered[strings.ToUpper(keyword)] = parameters
	}
}

func (m *Mailer) host() string {
	host, _, _ := net.SplitHostPort(m.cfg.Addr) // New has looked at it
	return host
}

// greeting is the name for EHLO: the machine's if it is complete, else its address
// (RFC 5321, 4.1.4). Some servers hang up on localhost.
func (m *Mailer) greeting(local net.Addr) string {
	if m.cfg.Helo != "" {
		return m.cfg.Helo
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
