package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"sync"

	"github.com/heddle-io/heddle/internal/network/cafile"
)

// RoundTripper is what a client needs of Transports or caFileTransports.
type RoundTripper interface {
	http.RoundTripper
	CloseIdle()
}

// NewRoundTripper is like NewTransports, but trusts the certificates in caFile, unless that is empty.
func NewRoundTripper(conf *tls.Config, caFile string, addrs int) (RoundTripper, error) {
	if caFile == "" {
		return NewTransports(conf, addrs), nil
	}
	file, err := cafile.Open(caFile)
	if err != nil {
		return nil, err
	}
	return &caFileTransports{file: file, conf: conf, addrs: addrs}, nil
}

// caFileTransports are Transports that trust the certificates in a file. They are replaced when the file changes,
// because the configuration of a transport must not change once it is in use. Calls under way keep their connections.
type caFileTransports struct {
	file  *cafile.File
	conf  *tls.Config // the other settings; it may be nil
	addrs int         // as for NewTransports

	mu         sync.Mutex
	roots      *x509.CertPool
	transports *Transports
}

// RoundTrip implements http.RoundTripper.
func (t *caFileTransports) RoundTrip(req *http.Request) (*http.Response, error) {
	return t.current().RoundTrip(req)
}

// CloseIdle closes the connections that no call uses.
func (t *caFileTransports) CloseIdle() { t.current().CloseIdle() }

func (t *caFileTransports) current() *Transports {
	t.mu.Lock()
	defer t.mu.Unlock()
	roots := t.file.Pool()
	if roots == t.roots {
		return t.transports
	}
	if t.transports != nil {
		t.transports.CloseIdle()
	}
	conf := &tls.Config{}
	if t.conf != nil {
		conf = t.conf.Clone()
	}
	conf.RootCAs = roots
	t.roots = roots
	t.transports = NewTransports(conf, t.addrs)
	return t.transports
}
