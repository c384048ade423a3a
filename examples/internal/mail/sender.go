package mail

import (
	"context"
	"errors"
	"fmt"
	"mime"
	"strings"
	"time"

	"github.com/emersion/go-smtp"
)

// Sender keeps connections to the mail server.
type Sender struct {
	addr string
	idle chan *smtp.Client
}

// NewSender returns a sender that keeps up to so many connections open.
func NewSender(addr string, connections int) *Sender {
	return &Sender{addr: addr, idle: make(chan *smtp.Client, connections)}
}

// Close closes the connections that are not in use.
func (s *Sender) Close() {
	for {
		select {
		case c := <-s.idle:
			c.Close()
		default:
			return
		}
	}
}

// ErrUnanswered is the error of a mail that was sent in full. Another try could deliver it twice.
var ErrUnanswered = errors.New("the mail may have been delivered: the server has not answered")

// Deliver sends a mail with only a text.
func (s *Sender) Deliver(ctx context.Context, to, id, subject, text string) error {
	const from = "news@example.com"
	return s.Send(ctx, from, to, fmt.Appendf(nil, "From: <%s>\r\nTo: <%s>\r\nDate: %s\r\nMessage-Id: %s\r\nSubject: %s\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n%s",
		from, to, time.Now().Format(time.RFC1123Z), id, mime.QEncoding.Encode("utf-8", subject), strings.ReplaceAll(text, "\n", "\r\n")))
}

// Send sends one mail on a connection that is free, or a new one. Bounces go to the first address.
func (s *Sender) Send(ctx context.Context, bounce, to string, body []byte) error {
	var c *smtp.Client
	var err error
	select {
	case c = <-s.idle:
	default:
		c, err = smtp.Dial(s.addr)
		if err != nil {
			return err
		}
	}
	stop := context.AfterFunc(ctx, func() { c.Close() })
	err = transaction(c, bounce, to, body)
	if !stop() { // the connection is closed
		if err == nil {
			return nil
		}
		return errors.Join(context.Cause(ctx), err)
	}
	var refused *smtp.SMTPError
	if err != nil && (!errors.As(err, &refused) || c.Reset() != nil) {
		c.Close() // the connection is of no more use
		return err
	}
	select {
	case s.idle <- c:
	default:
		c.Close()
	}
	return err
}

func transaction(c *smtp.Client, bounce, to string, body []byte) error {
	if err := c.Mail(bounce, nil); err != nil {
		return err
	}
	if err := c.Rcpt(to, nil); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := w.Write(body); err != nil {
		return err
	}
	err = w.Close() // sends the final dot
	if _, answered := errors.AsType[*smtp.SMTPError](err); err != nil && !answered {
		return fmt.Errorf("%w: %w", ErrUnanswered, err)
	}
	return err
}

// RefusedForGood reports whether the server has answered with a 5xx code, which will not change.
func RefusedForGood(err error) bool {
	var refused *smtp.SMTPError
	return errors.As(err, &refused) && refused.Code >= 500
}
