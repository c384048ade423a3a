package mailtest

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
)

// Inbox is a real mail server on loopback. It refuses nobody@ permanently, and defers busy@.
type Inbox struct {
	Addr     string
	Ways     []string // the login mechanisms that it offers
	Password string
	Refuse   func(to string) *smtp.SMTPError // refuses more recipients; it is called with the lock held
	Fault    map[string]int                  // reply codes by command
	Secure   bool                            // TLS from the first byte

	// The server writes these fields before it replies, so read them only while no email is being sent.
	mu     sync.Mutex
	Mails  []string
	Rcpts  []string
	Hellos []string
	Logins []string // mechanism, user and password
}

// ServeInbox starts a mail server, and stops it when the test ends. Each change is applied before it starts.
func ServeInbox(t *testing.T, change ...func(*Inbox, *smtp.Server)) *Inbox {
	t.Helper()
	box := &Inbox{}
	srv := smtp.NewServer(box)
	srv.Domain, srv.AllowInsecureAuth = "test", true
	for _, f := range change {
		f(box, srv)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	box.Addr = l.Addr().String()
	if box.Secure {
		l = tls.NewListener(l, srv.TLSConfig)
	}
	served := make(chan struct{})
	go func() { defer close(served); _ = srv.Serve(l) }()
	t.Cleanup(func() { srv.Close(); l.Close(); <-served }) // srv does not know l before Serve has begun
	return box
}

// NewSession implements smtp.Backend.
func (b *Inbox) NewSession(c *smtp.Conn) (smtp.Session, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Hellos = append(b.Hellos, c.Hostname())
	return &delivery{box: b}, b.failing("EHLO")
}

func (b *Inbox) failing(command string) error {
	if code := b.Fault[command]; code > 0 {
		return &smtp.SMTPError{Code: code, Message: "not now"}
	}
	return nil
}

type delivery struct{ box *Inbox }

func (d *delivery) Mail(string, *smtp.MailOptions) error { return d.box.failing("MAIL") }
func (d *delivery) Rcpt(to string, _ *smtp.RcptOptions) error {
	switch {
	case strings.HasPrefix(to, "nobody@"):
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "no such user"}
	case strings.HasPrefix(to, "busy@"):
		return &smtp.SMTPError{Code: 451, EnhancedCode: smtp.EnhancedCode{4, 7, 1}, Message: "come back later"}
	}
	d.box.mu.Lock()
	defer d.box.mu.Unlock()
	if d.box.Refuse != nil {
		if err := d.box.Refuse(to); err != nil {
			return err
		}
	}
	d.box.Rcpts = append(d.box.Rcpts, to)
	return nil
}

func (d *delivery) Data(r io.Reader) error {
	raw, err := io.ReadAll(r)
	if err := d.box.failing("DATA"); err != nil {
		return err
	}
	d.box.mu.Lock()
	defer d.box.mu.Unlock()
	d.box.Mails = append(d.box.Mails, string(raw))
	return err
}
func (d *delivery) Reset()                   {}
func (d *delivery) Logout() error            { return nil }
func (d *delivery) AuthMechanisms() []string { return d.box.Ways }

func (d *delivery) Auth(way string) (sasl.Server, error) {
	check := func(user, password string) error {
		d.box.mu.Lock()
		defer d.box.mu.Unlock()
		d.box.Logins = append(d.box.Logins, way+" "+user+" "+password)
		if password != d.box.Password {
			return &smtp.SMTPError{Code: 535, EnhancedCode: smtp.EnhancedCode{5, 7, 8}, Message: "wrong password"}
		}
		return nil
	}
	switch way {
	case sasl.Plain:
		return sasl.NewPlainServer(func(_, user, password string) error { return check(user, password) }), nil
	case sasl.Login:
		return &asking{questions: []string{"Username:", "Password:"}, done: func(a []string) error { return check(a[0], a[1]) }}, nil
	case "XOAUTH2":
		return &asking{questions: []string{""}, done: func(a []string) error {
			fields := strings.Split(a[0], "\x01")
			return check(strings.TrimPrefix(fields[0], "user="), strings.TrimPrefix(fields[1], "auth=Bearer "))
		}}, nil
	}
	return nil, errors.New("unknown")
}

// asking is the server's side of a login of questions and answers.
type asking struct {
	questions, answers []string
	done               func(answers []string) error
}

func (a *asking) Next(response []byte) (challenge []byte, done bool, err error) {
	if response != nil {
		a.answers = append(a.answers, string(response))
	}
	if len(a.answers) == len(a.questions) {
		return nil, true, a.done(a.answers)
	}
	return []byte(a.questions[len(a.answers)]), false, nil
}
