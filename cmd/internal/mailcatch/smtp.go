package mailcatch

import (
	"errors"
	"io"
	"strings"
	"time"

	"github.com/emersion/go-smtp"
)

// largestMail is in bytes, and more than the large providers accept.
const largestMail = 64 << 20

// recipientHeader names a recipient to whom the sender asked to deliver. Those of a blind copy are in no other header.
const recipientHeader = "X-Heddle-Recipient"

// Server returns a server that accepts every mail and stores it. Serve it on a loopback address:
// it asks for no login.
func (s *Store) Server() *smtp.Server {
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &session{store: s}, nil }))
	server.Domain, server.MaxMessageBytes, server.MaxRecipients = "localhost", largestMail, 1000
	server.EnableSMTPUTF8, server.ReadTimeout, server.WriteTimeout = true, 10*time.Minute, time.Minute
	return server
}

// session is one connection.
type session struct {
	store    *Store
	envelope string // as headers
}

func (s *session) Mail(from string, _ *smtp.MailOptions) error {
	s.envelope = "Return-Path: <" + from + ">\r\n"
	return nil
}

func (s *session) Rcpt(to string, _ *smtp.RcptOptions) error {
	s.envelope += recipientHeader + ": " + to + "\r\n"
	return nil
}

func (s *session) Data(mail io.Reader) error {
	err := s.store.add(io.MultiReader(strings.NewReader(s.envelope), mail))
	if refusal := (*smtp.SMTPError)(nil); err == nil || errors.As(err, &refusal) {
		return err
	}
	return &smtp.SMTPError{Code: 451, EnhancedCode: smtp.EnhancedCode{4, 3, 0}, Message: "heddle dev cannot store the email: " + err.Error()}
}

func (s *session) Reset()        { s.envelope = "" }
func (s *session) Logout() error { return nil }
