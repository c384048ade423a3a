package mail

import (
	"context"
	"errors"
	"fmt"
	"mime"
	"strings"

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

// Deliver sends one mail on a connection that is free, or a new one.
func (s *Sender) Deliver(ctx context.Context, to, id, subject, text string) error {
	var c *smtp.Client
	var err error
	select {
	case c = <-s.idle:
	default:
		if c, err = smtp.Dial(s.addr); err != nil {
			return err
		}
	}
	stop := context.AfterFunc(ctx, func() { c.Close() })
	body := fmt.Sprintf("From: <news@example.com>\r\nTo: <%s>\r\nMessage-Id: %s\r\nSubject: %s\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n%s",
		to, id, mime.QEncoding.Encode("utf-8", subject), strings.ReplaceAll(text, "\n", "\r\n"))
	err = c.SendMail("news@example.com", []string{to}, strings.NewReader(body))
	if !stop() {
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

// RefusedForGood reports whether the server has answered with a 5xx code, which will not change.
func RefusedForGood(err error) bool {
	var refused *smtp.SMTPError
	return errors.As(err, &refused) && refused.Code >= 500
}
