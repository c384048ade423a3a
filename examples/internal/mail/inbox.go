// Package mail has the mail server of the examples, which listens on loopback and passes nothing
// on. The server runs goroutines until it is closed.
package mail

import (
	"bufio"
	"errors"
	"hash/fnv"
	"io"
	"net"
	"net/textproto"
	"slices"
	"sync"

	"github.com/emersion/go-smtp"
)

// Sender is the address from which the examples send. The server always accepts it as a recipient.
const Sender = "news@example.com"

// throttledEmails is how many emails the server throttles. A longer series of such replies looks like a quota, for which
// the mailer holds back all emails for at least five seconds.
const throttledEmails = 2

// Config says how an inbox treats emails. With the zero value, it accepts all.
type Config struct {
	// Refuse is the share of all addresses, from 0 to 1, that the server refuses permanently, and Greylist the share that
	// it defers the first time or two. A hash of the address decides, so that a run can be repeated.
	Refuse, Greylist float64
	// Staff are addresses that are never refused or greylisted.
	Staff []string
	// ThrottleAfter is the number of accepted emails after which the server briefly says that the sender is too fast.
	// If 0, it never does.
	ThrottleAfter int
	// Arrived, unless it is nil, is called with each accepted email, before the sender gets the reply.
	Arrived func(to, subject string)
}

// Inbox is a mail server on loopback that counts the emails that it receives.
type Inbox struct {
	cfg      Config
	server   *smtp.Server
	listener net.Listener
	served   chan error

	mu         sync.Mutex
	delivered  map[email]int   // how many copies have arrived
	refused    map[string]bool // by address
	greylisted map[string]int  // how often, by address
	throttled  int
}

type email struct{ to, subject string }

// Serve starts an inbox.
func Serve(cfg Config) (*Inbox, error) {
	b := &Inbox{cfg: cfg, served: make(chan error, 1), delivered: map[email]int{}, refused: map[string]bool{}, greylisted: map[string]int{}}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	b.listener = l
	b.server = smtp.NewServer(b)
	b.server.Domain = "localhost"
	b.server.ErrorLog = discard{}
	go func() { b.served <- b.server.Serve(l) }()
	return b, nil
}

// Addr returns the host and the port of the server.
func (b *Inbox) Addr() string { return b.listener.Addr().String() }

// Close stops the server.
func (b *Inbox) Close() error {
	if err := b.server.Close(); err != nil {
		return err
	}
	_ = b.listener.Close() // the server has not closed it if Serve had not begun yet
	if err := <-b.served; !errors.Is(err, smtp.ErrServerClosed) {
		return err
	}
	return nil
}

// Tally is what the inbox has seen.
type Tally struct {
	// Emails counts all accepted emails.
	Emails int
	// Recipients counts, for each subject, the addresses that got it, and Duplicates the further copies.
	Recipients, Duplicates map[string]int
	// Refused and Greylisted count addresses, and Throttled counts emails.
	Refused, Greylisted, Throttled int
}

// Tally returns the counts so far.
func (b *Inbox) Tally() Tally {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := Tally{
		Recipients: map[string]int{}, Duplicates: map[string]int{},
		Refused: len(b.refused), Greylisted: len(b.greylisted), Throttled: b.throttled,
	}
	for e, copies := range b.delivered {
		t.Emails += copies
		t.Recipients[e.subject]++
		t.Duplicates[e.subject] += copies - 1
	}
	return t
}

// accept counts an email, unless the server throttles it.
func (b *Inbox) accept(e email) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cfg.ThrottleAfter > 0 && len(b.delivered) >= b.cfg.ThrottleAfter && b.throttled < throttledEmails {
		b.throttled++
		return &smtp.SMTPError{Code: 454, EnhancedCode: smtp.EnhancedCode{4, 7, 0}, Message: "Throttling failure: Maximum sending rate exceeded."}
	}
	b.delivered[e]++
	return nil
}

// fate places an address in [0, 1).
func fate(address string) float64 {
	h := fnv.New64a()
	io.WriteString(h, address)
	return float64(h.Sum64()%1_000_000) / 1_000_000
}

// NewSession starts one connection (smtp.Backend).
func (b *Inbox) NewSession(*smtp.Conn) (smtp.Session, error) { return &delivery{box: b}, nil }

type delivery struct {
	box *Inbox
	to  string
}

func (d *delivery) Mail(string, *smtp.MailOptions) error { return nil }

func (d *delivery) Rcpt(to string, _ *smtp.RcptOptions) error {
	d.to = to
	b := d.box
	if to == Sender || slices.Contains(b.cfg.Staff, to) {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	switch f := fate(to); {
	case f < b.cfg.Refuse:
		b.refused[to] = true
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "no such mailbox"}
	case f < b.cfg.Refuse+b.cfg.Greylist && b.greylisted[to] < 1+int(f*1e6)%2:
		b.greylisted[to]++
		return &smtp.SMTPError{Code: 451, EnhancedCode: smtp.EnhancedCode{4, 7, 1}, Message: "greylisted, come back later"}
	}
	return nil
}

func (d *delivery) Data(r io.Reader) error {
	body := bufio.NewReader(r)
	header, err := textproto.NewReader(body).ReadMIMEHeader()
	if err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, body); err != nil {
		return err
	}
	subject := header.Get("Subject")
	if err := d.box.accept(email{d.to, subject}); err != nil {
		return err
	}
	if d.box.cfg.Arrived != nil {
		d.box.cfg.Arrived(d.to, subject)
	}
	return nil
}

func (d *delivery) Reset()        {}
func (d *delivery) Logout() error { return nil }

// discard silences the server's complaints about connections of a worker that
// was killed.
type discard struct{}

func (discard) Printf(string, ...any) {}
func (discard) Println(...any)        {}
