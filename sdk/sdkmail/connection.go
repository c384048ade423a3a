package sdkmail

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/textproto"
	"time"

	"github.com/wneessen/go-mail/smtp"

	"github.com/heddle-io/heddle/internal/campaign/email"
	heddle "github.com/heddle-io/heddle/sdk"
)

// quitWait is how long the answer to QUIT may take.
const quitWait = time.Second

// connection is one to the mail server, secured and logged in. One job uses it at a time.
type connection struct {
	*smtp.Client
	extensions
	socket net.Conn
	mails  int  // transactions that have begun
	ahead  int  // commands that are sent, but whose answers are not read
	dirty  bool // a transaction has begun, but not ended
	broken bool // it can carry no other mail
	expiry *time.Timer
	reply  textproto.Error // the last one that ask has read

	// stopWait is email.LateAnswer for a worker that stops.
	stopWait time.Duration
	unwatch  func() bool
}

func (c *connection) close() { _ = c.socket.Close() }

func (c *connection) quit() {
	defer c.close()
	defer time.AfterFunc(quitWait, c.close).Stop()
	_ = c.Quit()
}

// watch breaks the connection off when ctx ends, until release is called.
func (c *connection) watch(ctx context.Context) { c.unwatch = context.AfterFunc(ctx, c.close) }

func (c *connection) release() {
	if !c.unwatch() {
		c.broken = true
	}
}

// pipeline sends commands at once, if the server allows it (RFC 2920). ask has to be called for
// each in the same order.
func (c *connection) pipeline(commands []string) {
	if !c.offers("PIPELINING") {
		return
	}
	for _, command := range commands {
		_, _ = c.Text.W.WriteString(command + "\r\n")
	}
	_ = c.Text.W.Flush() // if it fails, so does the next read
	c.ahead = len(commands)
}

// ask sends a command and reads its answer, which has to begin with the digits of want.
func (c *connection) ask(at step, want int, command string) *setback {
	if c.ahead > 0 {
		c.ahead--
	} else if err := c.Text.PrintfLine("%s", command); err != nil {
		return c.failed(at, err)
	}
	n, text, err := c.Text.ReadResponse(want)
	c.reply = textproto.Error{Code: n, Msg: text}
	return c.failed(at, err)
}

func (c *connection) failed(at step, err error) *setback {
	if err == nil {
		return nil
	}
	if n := code(err); n < 400 || n == 421 {
		c.broken = true
	}
	return &setback{at, err}
}

// begin is called before each transaction.
func (c *connection) begin() {
	c.mails++
	c.dirty = true
}

// reset ends a transaction in which no mail was sent.
func (c *connection) reset() {
	for ; c.ahead > 0 && !c.broken; c.ahead-- {
		n, _, err := c.Text.ReadResponse(0)
		c.broken = err != nil || n == 421 || n == 354 // only a mail would end DATA
	}
	if c.dirty && !c.broken {
		c.broken = c.ask(atSender, 250, "RSET") != nil
	}
	c.dirty = false
}

// rehearse asks whether the server would take a mail with these addresses, and sends none.
func (c *connection) rehearse(ctx context.Context, sender, recipient string) *setback {
	c.watch(ctx)
	defer c.release()
	c.begin()
	defer c.reset()
	if s := c.ask(atSender, 250, "MAIL FROM:"+wire(sender)); s != nil {
		return s
	}
	return c.ask(atRecipient, 25, recipientCommand(recipient))
}

// deliver sends a mail whose lines end in CRLF. If ctx ends before the final dot, the server
// drops the mail. If it ends later, the server gets some more time to answer.
func (c *connection) deliver(ctx context.Context, mail []byte) *setback {
	if s := c.ask(atContent, 354, "DATA"); s != nil {
		return s
	}
	if err := writeLines(c.Text, mail); err != nil {
		return c.failed(atContent, err)
	}
	if !c.unwatch() || ctx.Err() != nil {
		return c.failed(atContent, context.Cause(ctx))
	}
	defer c.watch(ctx)
	answered := make(chan struct{})
	defer close(answered)
	defer context.AfterFunc(ctx, func() {
		wait := email.LateAnswer
		if errors.Is(context.Cause(ctx), heddle.ErrShutdown) {
			wait = c.stopWait
		}
		select {
		case <-answered:
		case <-time.After(wait):
			c.close()
		}
	})()
	c.dirty = false
	return c.ask(afterDot, 2, ".")
}

// writeLines doubles a dot at the beginning of a line (RFC 5321, 4.5.2). A DotWriter would do
// that byte by byte, and send the mail in pieces of 4 KiB.
func writeLines(text *textproto.Conn, mail []byte) error {
	if mail[0] == '.' {
		_ = text.W.WriteByte('.') // a Writer keeps its error
	}
	_, err := text.W.Write(bytes.ReplaceAll(mail, []byte("\n."), []byte("\n..")))
	if err == nil && !bytes.HasSuffix(mail, []byte("\r\n")) {
		_, err = text.W.WriteString("\r\n")
	}
	return err
}

// patient is a connection that ends when the other side is silent for longer than
// mail servers need (RFC 5321, 4.5.3.2).
type patient struct{ net.Conn }

const silence = 10 * time.Minute

func (p patient) Read(b []byte) (int, error) {
	if err := p.SetReadDeadline(time.Now().Add(silence)); err != nil {
		return 0, err
	}
	return p.Conn.Read(b)
}

func (p patient) Write(b []byte) (int, error) {
	if err := p.SetWriteDeadline(time.Now().Add(silence)); err != nil {
		return 0, err
	}
	return p.Conn.Write(b)
}
