package readyworker

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"github.com/heddle-io/heddle/cmd/internal/compose"
	heddle "github.com/heddle-io/heddle/sdk"
)

// inbox is a real mail server on loopback.
type inbox struct {
	ways     []string // of logging in
	password string
	refuse   func(to string) *smtp.SMTPError // beside nobody@ and busy@
	fault    map[string]int                  // codes by command
	secure   bool                            // from the first byte

	mu     sync.Mutex
	mails  []string
	rcpts  []string
	hellos []string
	logins []string // by way and password
}

func (b *inbox) NewSession(c *smtp.Conn) (smtp.Session, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hellos = append(b.hellos, c.Hostname())
	return &delivery{box: b}, b.failing("EHLO")
}

func (b *inbox) failing(command string) error {
	if code := b.fault[command]; code > 0 {
		return &smtp.SMTPError{Code: code, Message: "not now"}
	}
	return nil
}

type delivery struct{ box *inbox }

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
	if d.box.refuse != nil {
		if err := d.box.refuse(to); err != nil {
			return err
		}
	}
	d.box.rcpts = append(d.box.rcpts, to)
	return nil
}

func (d *delivery) Data(r io.Reader) error {
	raw, err := io.ReadAll(r)
	if err := d.box.failing("DATA"); err != nil {
		return err
	}
	d.box.mu.Lock()
	defer d.box.mu.Unlock()
	d.box.mails = append(d.box.mails, string(raw))
	return err
}
func (d *delivery) Reset()                   {}
func (d *delivery) Logout() error            { return nil }
func (d *delivery) AuthMechanisms() []string { return d.box.ways }

func (d *delivery) Auth(way string) (sasl.Server, error) {
	check := func(user, password string) error {
		d.box.mu.Lock()
		defer d.box.mu.Unlock()
		d.box.logins = append(d.box.logins, way+" "+user+" "+password)
		if password != d.box.password {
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

// serveMail starts a mail server; change may set it up before.
func serveMail(t *testing.T, change ...func(*inbox, *smtp.Server)) (*inbox, mailer) {
	t.Helper()
	box := &inbox{}
	srv := smtp.NewServer(box)
	srv.Domain, srv.AllowInsecureAuth = "test", true
	for _, f := range change {
		f(box, srv)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if box.secure {
		l = tls.NewListener(l, srv.TLSConfig)
	}
	served := make(chan struct{})
	go func() { defer close(served); _ = srv.Serve(l) }()
	t.Cleanup(func() { srv.Close(); l.Close(); <-served }) // srv does not know l before Serve has begun
	return box, mailerFor(t, l.Addr().String())
}

func mailerFor(t *testing.T, addr string) mailer {
	m := mailer{addr: addr, security: "none", from: "Shop <shop@example.com>", maxBody: 1 << 20, stopWait: time.Minute, pool: newPool(32, 100)}
	m.evidence, m.dial = newEvidence(), new(net.Dialer).DialContext
	t.Cleanup(m.pool.close)
	return m
}

// shown is a mail as its reader sees it.
type shown struct {
	mail.Header
	subject string
	bodies  map[string]string // by media type
	form    string            // the media types, nested as the parts are
	files   map[string]file   // by name
}

type file struct {
	textproto.MIMEHeader
	content string
}

// read parses a mail strictly, and checks its form where parsers are lenient.
func read(t *testing.T, raw string) shown {
	t.Helper()
	for line := range strings.SplitSeq(raw, "\r\n") {
		if len(line) > 998 || strings.ContainsAny(line, "\r\n\x00") {
			t.Errorf("the mail has the line %q", line)
		}
	}
	head, _, _ := strings.Cut(raw, "\r\n\r\n")
	for line := range strings.SplitSeq(head, "\r\n") {
		if len(line) > 998 || len(line) > 76 && strings.Contains(line, "=?utf-8?") || !compose.ASCII(line) || strings.TrimSpace(line) == "" {
			t.Errorf("a header has the line %q", line)
		}
	}
	msg, err := mail.ReadMessage(strings.NewReader(raw))
	if err != nil {
		t.Fatalf("%v in %s", err, raw)
	}
	for name, values := range msg.Header {
		if len(values) > 1 {
			t.Errorf("%d headers %s: %q", len(values), name, values)
		}
	}
	m := shown{Header: msg.Header, bodies: make(map[string]string), files: make(map[string]file)}
	m.subject, err = new(mime.WordDecoder).DecodeHeader(msg.Header.Get("Subject"))
	if err != nil {
		t.Error(err)
	}
	m.form = m.part(t, textproto.MIMEHeader(msg.Header), msg.Body)
	return m
}

func (m shown) part(t *testing.T, header textproto.MIMEHeader, body io.Reader) (form string) {
	t.Helper()
	kind, params, err := mime.ParseMediaType(header.Get("Content-Type"))
	if err != nil {
		t.Fatal(err)
	}
	if _, params, err := mime.ParseMediaType(header.Get("Content-Disposition")); err == nil {
		content, err := io.ReadAll(base64.NewDecoder(base64.StdEncoding, body))
		if err != nil {
			t.Error(err)
		}
		m.files[params["filename"]] = file{header, string(content)}
		return kind
	}
	if !strings.HasPrefix(kind, "multipart/") {
		m.bodies[kind] = decoded(t, header.Get("Content-Transfer-Encoding"), body)
		return kind
	}
	var forms []string
	parts := multipart.NewReader(body, params["boundary"])
	for {
		p, err := parts.NextRawPart()
		if errors.Is(err, io.EOF) { // only after the closing boundary
			return kind + "(" + strings.Join(forms, " ") + ")"
		}
		if err != nil {
			t.Fatal(err)
		}
		forms = append(forms, m.part(t, p.Header, p))
	}
}

func decoded(t *testing.T, encoding string, r io.Reader) string {
	t.Helper()
	if encoding != "quoted-printable" {
		t.Errorf("encoding %q", encoding)
	}
	body, err := io.ReadAll(quotedprintable.NewReader(r))
	if err != nil {
		t.Error(err)
	}
	return strings.TrimSuffix(string(body), "\r\n")
}

func TestMailsArriveWithTheirBodies(t *testing.T) {
	for want, l := range map[string]letter{
		"text/plain=hallo Zoë":                            {Text: "hallo Zoë"},
		"text/html=<p>hallo Zoë</p> text/plain=hallo Zoë": {HTML: "<p>hallo Zoë</p>"},
		"text/html=<p>hallo</p> text/plain=.hallo\r\n.":   {Text: ".hallo\n.", HTML: "<p>hallo</p>"},
	} {
		box, m := serveMail(t)
		l.To, l.Subject = []string{"zoe@example.org"}, "s"
		if _, err := m.send(t.Context(), l); err != nil {
			t.Fatal(err)
		}
		got := read(t, box.mails[0])
		var all []string
		for _, kind := range slices.Sorted(maps.Keys(got.bodies)) {
			all = append(all, kind+"="+got.bodies[kind])
		}
		if s := strings.Join(all, " "); s != want {
			t.Errorf("bodies %q, want %q", s, want)
		}
	}
}

func TestSendDelivers(t *testing.T) {
	box, m := serveMail(t)
	out, err := m.send(t.Context(), letter{
		To: []string{"Zoë <zoe@example.org>"}, Cc: []string{"zoe@example.org"}, Bcc: []string{"audit@example.com"},
		Subject: "Grüße\r\nBcc: evil@example.com", Text: "hallo Zoë", HTML: "<p>hallo Zoë</p>",
	})
	if err != nil || out.Recipients != 2 {
		t.Fatalf("send: %+v, %v", out, err)
	}
	if got := strings.Join(box.rcpts, " "); got != "zoe@example.org audit@example.com" {
		t.Errorf("recipients %q", got)
	}
	msg := read(t, box.mails[0])
	if msg.Get("Bcc") != "" || msg.Get("Message-Id") != out.MessageID {
		t.Errorf("headers %v, message id %s", msg.Header, out.MessageID)
	}
	if msg.subject != "Grüße Bcc: evil@example.com" {
		t.Errorf("subject %q", msg.subject)
	}
}

func TestSendTellsRefusalsApart(t *testing.T) {
	_, m := serveMail(t)
	for _, c := range []struct {
		to    string
		final bool
	}{{"nobody@example.org", true}, {"busy@example.org", false}, {"not an address", true}} {
		_, err := m.send(t.Context(), letter{To: []string{c.to}, Subject: "s", Text: "t"})
		if err == nil || heddle.IsNoRetry(err) != c.final {
			t.Errorf("%s: %v, want an error for good: %v", c.to, err, c.final)
		}
	}
	for _, command := range []string{"EHLO", "MAIL", "DATA"} { // only the last is about the mail
		for _, code := range []int{450, 550} {
			_, m := serveMail(t, func(b *inbox, _ *smtp.Server) { b.fault = map[string]int{command: code} })
			if _, err := m.send(t.Context(), hello); heldBack(err) == nil {
				t.Errorf("%d after %s, the first time: %v", code, command, err)
			}
			if _, err := m.send(t.Context(), hello); err == nil || heddle.IsNoRetry(err) != (code == 550 && command == "DATA") {
				t.Errorf("%d after %s: %v", code, command, err)
			}
		}
	}
	to := []string{"a@b.c"}
	for want, l := range map[string]letter{
		"to, cc and bcc: all are empty":    {Text: "t"},
		"text and html: both are empty":    {To: to},
		`from: "x"`:                        {From: "x", To: to, Text: "t"},
		`headers: "A\nB"`:                  {To: to, Text: "t", Headers: map[string]string{"A\nB": "c"}},
		"headers: everybody would see bcc": {To: to, Text: "t", Headers: map[string]string{"bcc": "c@d.e"}},
		"headers: Content-Type follows":    {To: to, Text: "t", Headers: map[string]string{"Content-Type": "text/html"}},
		`headers: Reply-To: "me"`:          {To: to, Text: "t", Headers: map[string]string{"Reply-To": "me"}},
		"more than 900 bytes":              {To: to, Text: "t", Headers: map[string]string{"X-A": strings.Repeat("x", 901)}},
		`to: "a@-ö-.c"`:                    {To: []string{"a@-ö-.c"}, Text: "t"},
		"only: none of these":              {To: to, Only: []string{"x@y.z"}, Text: "t"},
	} {
		if _, err := m.send(t.Context(), l); err == nil || !strings.Contains(err.Error(), want) || !heddle.IsNoRetry(err) {
			t.Errorf("%+v: %v, want %q", l, err, want)
		}
	}
	nobody := m
	nobody.from = ""
	if _, err := nobody.send(t.Context(), letter{To: []string{"a@b.c"}, Text: "t"}); err == nil || !strings.Contains(err.Error(), "--smtp-from") {
		t.Errorf("no sender: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := m.send(ctx, letter{To: []string{"a@b.c"}, Text: "t"}); err == nil || heddle.IsNoRetry(err) {
		t.Errorf("cancelled send: %v", err)
	}
}
