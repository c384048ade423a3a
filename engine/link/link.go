// Package link (internal to the engine, not API) lets replicas call each other that know no
// more of each other than what their database says: addresses, and the fingerprint of a
// certificate that each of them makes when it starts. Both sides of a connection check it.
// Whoever may write the database is a replica, and nobody else.
//
// The package starts no goroutine that outlives its call.
package link

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"time"

	"github.com/heddle-io/heddle/internal/network/dialer"
)

// Replicas are those that may call, and may be called.
type Replicas interface {
	// Find tells where a replica may be, and the SHA-256 of its certificate.
	Find(ctx context.Context, name string) (addresses []string, key []byte, err error)
	// Knows tells whether a replica has this certificate.
	Knows(ctx context.Context, key []byte) bool
}

const (
	// dialTime bounds a connection, and helloTime what its two ends say to begin.
	dialTime  = 2 * time.Second
	helloTime = 5 * time.Second
)

// Link is this replica's end.
type Link struct {
	// Replicas must be set before the first connection.
	Replicas Replicas

	cert tls.Certificate
	key  []byte
}

// New makes a certificate.
func New() (*Link, error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	// Nobody looks at what it says.
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return nil, fmt.Errorf("make a certificate: %w", err)
	}
	return &Link{cert: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, key: fingerprint(der)}, nil
}

func fingerprint(der []byte) []byte {
	sum := sha256.Sum256(der)
	return sum[:]
}

// Key is the SHA-256 of this replica's certificate.
func (l *Link) Key() []byte { return l.key }

// URL under which the Transport calls a replica.
func URL(name string) string { return "https://" + name }

// Listener has only replicas connect to a listener.
func (l *Link) Listener(inner net.Listener) net.Listener {
	return tls.NewListener(inner, &tls.Config{
		Certificates: []tls.Certificate{l.cert}, ClientAuth: tls.RequireAnyClientCert, NextProtos: []string{"h2"},
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
		VerifyPeerCertificate: func(raw [][]byte, _ [][]*x509.Certificate) error {
			ctx, cancel := context.WithTimeout(context.Background(), helloTime)
			defer cancel()
			if !l.Replicas.Knows(ctx, fingerprint(raw[0])) {
				return errors.New("the caller is not an engine of this database")
			}
			return nil
		},
	})
}

// Transport calls replicas at their URLs.
func (l *Link) Transport() *http.Transport {
	var protocols http.Protocols
	protocols.SetHTTP2(true)
	return &http.Transport{
		Protocols: &protocols, IdleConnTimeout: 90 * time.Second,
		// A replica that has gone silent is found out soon.
		HTTP2: &http.HTTP2Config{SendPingTimeout: time.Second, PingTimeout: time.Second},
		DialTLSContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			name, _, err := net.SplitHostPort(addr)
			if err != nil {
				return nil, err
			}
			conn, err := l.dial(ctx, name)
			if err != nil {
				// For the caller nothing was sent, whatever it was.
				return nil, &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("call replica %s: %w", name, err)}
			}
			return conn, nil
		},
	}
}

// dial tries the addresses side by side. Behind some of them may be somebody else: in
// each pod, 127.0.0.1 is another machine.
func (l *Link) dial(ctx context.Context, name string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	addresses, key, err := l.Replicas.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	if len(addresses) == 0 {
		return nil, errors.New("it has no address")
	}
	return dialer.Race(ctx, addresses, func(ctx context.Context, address string) (net.Conn, error) { return l.try(ctx, address, key) })
}

func (l *Link) try(ctx context.Context, address string, key []byte) (net.Conn, error) {
	conn, err := dialer.Dialer{}.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	t := tls.Client(conn, &tls.Config{
		Certificates: []tls.Certificate{l.cert}, NextProtos: []string{"h2"}, MinVersion: tls.VersionTLS13,
		InsecureSkipVerify: true, // there is no name to check, but the certificate itself
		VerifyPeerCertificate: func(raw [][]byte, _ [][]*x509.Certificate) error {
			if !bytes.Equal(fingerprint(raw[0]), key) {
				return errors.New("another program responds at its address")
			}
			return nil
		},
	})
	if err := t.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return t, nil
}
