package main

import (
	"bufio"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/textproto"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// server is a mail server on loopback that only counts. It needs STARTTLS and a login, unless it has an inbox.
type server struct {
	addr, caFile  string
	mails, logins atomic.Int64

	listener   net.Listener
	tls        *tls.Config
	pipelining bool
	inbox      *inbox // may be nil
}

func serve(rtt time.Duration, pipelining bool, in *inbox) (*server, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	cert := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	if err != nil {
		return nil, err
	}
	ca, err := os.CreateTemp("", "mail-ca")
	if err != nil {
		return nil, err
	}
	if err := errors.Join(pem.Encode(ca, &pem.Block{Type: "CERTIFICATE", Bytes: der}), ca.Close()); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s := &server{addr: l.Addr().String(), caFile: ca.Name(), listener: l, pipelining: pipelining, inbox: in,
		tls: &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				s.talk(far(conn, rtt))
			}()
		}
	}()
	return s, nil
}

func (s *server) close() {
	s.listener.Close()
	os.Remove(s.caFile)
}

func (s *server) talk(conn net.Conn) {
	c := textproto.NewConn(conn)
	secure, known := s.inbox != nil, s.inbox != nil
	var recipient string
	var message []byte
	for answer := "220 bench"; ; {
		_, _ = c.W.WriteString(answer + "\r\n")
		if c.R.Buffered() == 0 && c.W.Flush() != nil { // answers to a group of commands go together
			return
		}
		line, err := c.ReadLine()
		if err != nil {
			return
		}
		answer = "250 ok"
		switch verb, _, _ := strings.Cut(line, " "); {
		case verb == "EHLO" && !secure:
			answer = "250-bench\r\n250 STARTTLS"
		case verb == "EHLO":
			answer = s.offers()
		case verb == "STARTTLS":
			_ = c.PrintfLine("220 go on")
			c, secure = textproto.NewConn(tls.Server(conn, s.tls)), true
			if _, err := c.ReadLine(); err != nil { // EHLO again
				return
			}
			answer = s.offers()
		case verb == "AUTH" && secure:
			s.logins.Add(1)
			answer, known = "235 welcome", true
		case verb == "QUIT":
			answer = "221 bye"
		case !known:
			answer = "530 log in first"
		case verb == "RCPT":
			recipient = line
		case verb == "DATA":
			_ = c.PrintfLine("354 go on")
			message, err = readMessage(c.R, message[:0])
			if err != nil {
				return
			}
			if s.inbox != nil {
				s.inbox.receive(recipient, message)
			}
			s.mails.Add(1)
		}
	}
}

// readMessage appends the lines before the final dot to a buffer. It takes much less CPU time from the senders than
// textproto's reader.
func readMessage(r *bufio.Reader, message []byte) ([]byte, error) {
	for {
		line, err := r.ReadSlice('\n')
		if err != nil || string(line) == ".\r\n" {
			return message, err
		}
		message = append(message, line...)
	}
}

func (s *server) offers() string {
	if s.pipelining {
		return "250-bench\r\n250-PIPELINING\r\n250 AUTH PLAIN"
	}
	return "250-bench\r\n250 AUTH PLAIN"
}

// distant is a connection whose input arrives late.
type distant struct {
	net.Conn
	late io.Reader
}

func (d distant) Read(b []byte) (int, error) { return d.late.Read(b) }

// far makes each round trip take rtt, also that of TCP's handshake.
func far(conn net.Conn, rtt time.Duration) net.Conn {
	if rtt == 0 {
		return conn
	}
	time.Sleep(rtt)
	type packet struct {
		due  time.Time
		data []byte
	}
	wire := make(chan packet, 100)
	go func() {
		defer close(wire)
		for buf := make([]byte, 16<<10); ; {
			n, err := conn.Read(buf)
			if err != nil {
				return
			}
			wire <- packet{time.Now().Add(rtt), append([]byte(nil), buf[:n]...)}
		}
	}()
	r, w := io.Pipe()
	go func() {
		defer w.Close()
		for p := range wire {
			time.Sleep(time.Until(p.due))
			_, _ = w.Write(p.data)
		}
	}()
	return distant{conn, r}
}
