package port

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// Files of a node's certificate, in PEM.
type Files struct {
	// Cert is the certificate, with those between it and the CA behind it; Key
	// its private key.
	Cert, Key string
	// CA has the certificates that vouch for other nodes and for clients that
	// show one. "": nobody does, and no Raft connection is taken.
	CA string
	// PublicCert and PublicKey are shown instead to who calls by a name that
	// PublicCert has: browsers and programs. "": there is no such pair. Other nodes
	// never say a name.
	PublicCert, PublicKey string
}

// lookPause is the time between two looks at whether the files have changed.
const lookPause = time.Second

// Identity is the certificate of a node. It follows its files: connections
// begun after a change use what they hold then, those that stand stay. Files
// that do not do leave everything as it was.
type Identity struct {
	node  string
	files Files
	log   *slog.Logger

	mu     sync.Mutex
	looked time.Time
	now    *material
	failed string // why the newest files do not do, "" if they do
}

// material is what the files held at one time.
type material struct {
	stamp  string
	cert   tls.Certificate
	public *tls.Certificate // nil: none
	ca     *x509.CertPool   // nil: none

	firstExpiringCA *x509.Certificate
}

// LoadIdentity reads a node's certificate, and refuses one with which the node
// could not talk to others. Nil logger: nobody is told of later changes.
func LoadIdentity(node string, f Files, log *slog.Logger) (*Identity, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	i := &Identity{node: node, files: f, log: log, looked: time.Now()}
	stamp, err := f.stamp()
	if err != nil {
		return nil, err
	}
	i.now, err = f.load(node, stamp)
	if err != nil {
		return nil, err
	}
	return i, nil
}

// NotAfter is when the first of the certificates in use expires.
func (i *Identity) NotAfter() time.Time {
	_, until := i.Validity()
	return until
}

// Validity returns from when and until when that certificate is valid.
func (i *Identity) Validity() (from, until time.Time) {
	m := i.current()
	first := m.cert.Leaf
	if m.public != nil && m.public.Leaf.NotAfter.Before(first.NotAfter) {
		first = m.public.Leaf
	}
	return first.NotBefore, first.NotAfter
}

// FirstExpiringCA returns the root or intermediate certificate whose expiry invalidates the node's certificate. It is nil
// without a CA file. Other certificates in that file, such as the old CA after a rotation, do not count.
func (i *Identity) FirstExpiringCA() *x509.Certificate { return i.current().firstExpiringCA }

// current is what the files hold, as of a second ago at most.
func (i *Identity) current() *material {
	i.mu.Lock()
	defer i.mu.Unlock()
	if now := time.Now(); now.Sub(i.looked) >= lookPause {
		i.looked = now
		i.look()
	}
	return i.now
}

// look takes over files that have changed. After a failure it tries at every
// look: files are not replaced all at the same moment.
func (i *Identity) look() {
	stamp, err := i.files.stamp()
	if err == nil && stamp == i.now.stamp {
		i.failed = ""
		return
	}
	var m *material
	if err == nil {
		m, err = i.files.load(i.node, stamp)
	}
	if err != nil {
		if i.failed != err.Error() {
			i.failed = err.Error()
			i.log.Error("cannot use the new TLS files, keeping the old certificate", "error", err)
		}
		return
	}
	i.now, i.failed = m, ""
	i.log.Info("TLS files read again", "not_after", m.cert.Leaf.NotAfter)
}

// stamp changes with the files.
func (f Files) stamp() (string, error) {
	var b strings.Builder
	for _, name := range []string{f.Cert, f.Key, f.CA, f.PublicCert, f.PublicKey} {
		if name == "" {
			continue
		}
		info, err := os.Stat(name)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&b, "%d %d\n", info.ModTime().UnixNano(), info.Size())
	}
	return b.String(), nil
}

// load reads and checks the files.
func (f Files) load(node, stamp string) (*material, error) {
	cert, err := loadPair(f.Cert, f.Key)
	if err != nil {
		return nil, err
	}
	m := &material{stamp: stamp, cert: cert}
	if f.PublicCert != "" {
		public, err := loadPair(f.PublicCert, f.PublicKey)
		if err != nil {
			return nil, err
		}
		m.public = &public
	}
	if f.CA == "" {
		return m, nil
	}
	pem, err := os.ReadFile(f.CA)
	if err != nil {
		return nil, err
	}
	m.ca = x509.NewCertPool()
	if !m.ca.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("CA %s: there is no certificate in the file", f.CA)
	}
	for _, use := range []struct {
		key  x509.ExtKeyUsage
		name string
	}{{x509.ExtKeyUsageServerAuth, "serverAuth"}, {x509.ExtKeyUsageClientAuth, "clientAuth"}} {
		chains, err := m.verify(cert.Leaf, intermediates(cert), use.key)
		var invalid x509.CertificateInvalidError
		switch {
		case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
			return nil, fmt.Errorf("certificate %s: nodes need both serverAuth and clientAuth in the extended key usage, but it lacks %s", f.Cert, use.name)
		case err != nil:
			return nil, fmt.Errorf("certificate %s, checked against CA %s: %w", f.Cert, f.CA, err)
		}
		m.firstExpiringCA = firstExpiringCA(chains)
	}
	if err := Names(cert.Leaf, node); err != nil {
		return nil, fmt.Errorf("certificate %s: %w", f.Cert, err)
	}
	return m, nil
}

// loadPair reads a certificate that has not expired, and its key.
func loadPair(cert, key string) (tls.Certificate, error) {
	c, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		return c, fmt.Errorf("certificate %s and key %s: %w", cert, key, err)
	}
	if time.Now().After(c.Leaf.NotAfter) {
		return c, fmt.Errorf("certificate %s: expired at %s", cert, c.Leaf.NotAfter.UTC().Format(time.RFC3339))
	}
	return c, nil
}

func intermediates(c tls.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, der := range c.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil {
			pool.AddCert(cert)
		}
	}
	return pool
}

// verify that the CA vouches for a certificate. The host's name plays no part:
// a node is known by its id, wherever it runs.
func (m *material) verify(leaf *x509.Certificate, between *x509.CertPool, use x509.ExtKeyUsage) (chains [][]*x509.Certificate, err error) {
	return leaf.Verify(x509.VerifyOptions{Roots: m.ca, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{use}})
}

// firstExpiringCA returns the CA certificate that expires first in the chain that stays valid longest.
func firstExpiringCA(chains [][]*x509.Certificate) (found *x509.Certificate) {
	for _, chain := range chains {
		if len(chain) < 2 { // the leaf itself is trusted
			continue
		}
		first := slices.MinFunc(chain[1:], func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if found == nil || first.NotAfter.After(found.NotAfter) {
			found = first
		}
	}
	return found
}

// Names answers nil if a certificate names a node: its id as a DNS name, or the
// URI heddle:<id>.
func Names(c *x509.Certificate, node string) error {
	for _, name := range c.DNSNames {
		if strings.EqualFold(name, node) {
			return nil
		}
	}
	var names []string
	for _, uri := range c.URIs {
		if uri.String() == "heddle:"+node {
			return nil
		}
		names = append(names, uri.String())
	}
	names = append(c.DNSNames[:len(c.DNSNames):len(c.DNSNames)], names...)
	return fmt.Errorf("it does not name node %q (its names are %q); add the DNS name %q or the URI %q to the certificate's subject alternative names", node, names, node, "heddle:"+node)
}

// shown is the certificate for who calls.
func (m *material) shown(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if m.public != nil && hello.ServerName != "" && m.public.Leaf.VerifyHostname(hello.ServerName) == nil {
		return m.public, nil
	}
	return &m.cert, nil
}

// server is the configuration of one accepted connection.
func (i *Identity) server() *tls.Config {
	m := i.current()
	c := &tls.Config{
		GetCertificate: m.shown,
		NextProtos:     []string{protocolHTTP2, protocolHTTP1},
		// A ticket would let in a client whose CA has been taken out.
		SessionTicketsDisabled: true,
	}
	if m.ca != nil {
		c.NextProtos = append(c.NextProtos, protocolRaft)
		c.ClientAuth, c.ClientCAs = tls.VerifyClientCertIfGiven, m.ca
	}
	return c
}

// errNoCA: this node cannot know others.
var errNoCA = errors.New("this node has no --tls-ca, so it cannot check the certificates of other nodes")

// client is the configuration of one connection to another node. Its chain is
// verified; which node it must name is for the caller to check.
func (i *Identity) client(protocols ...string) *tls.Config {
	m := i.current()
	return &tls.Config{
		// All of it, whatever CAs the other side names: it may still have the old
		// one.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &m.cert, nil },
		NextProtos:           protocols,
		// Go would look for the host's name; VerifyConnection does the rest.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if m.ca == nil {
				return errNoCA
			}
			between := x509.NewCertPool()
			for _, c := range s.PeerCertificates[1:] {
				between.AddCert(c)
			}
			_, err := m.verify(s.PeerCertificates[0], between, x509.ExtKeyUsageServerAuth)
			return err
		},
	}
}

// explained is an error with what to do about it.
type explained struct {
	what string
	err  error
}

func (e *explained) Error() string { return e.what + ": " + e.err.Error() }
func (e *explained) Unwrap() error { return e.err }

// Explain adds to an error of a connection, or of a call, between two nodes what
// to do about it, once, where it is about TLS.
func Explain(err error) error {
	if err == nil || errors.As(err, new(*explained)) {
		return err
	}
	text := err.Error()
	var what string
	var plain tls.RecordHeaderError
	var unknown x509.UnknownAuthorityError
	switch {
	case errors.As(err, &plain):
		what = "that node does not use TLS, but this one does; start all nodes with --tls-cert, --tls-key and --tls-ca"
	case errors.As(err, &unknown):
		what = "this node's --tls-ca did not sign that node's certificate"
	case strings.Contains(text, "INADEQUATE_SECURITY"):
		what = "that node only accepts TLS; start this one with --tls-cert, --tls-key and --tls-ca"
	case strings.Contains(text, "no application protocol"):
		what = "that node has no --tls-ca, so it cannot check this node's certificate"
	case strings.Contains(text, "unknown certificate authority"):
		what = "that node's --tls-ca did not sign this node's certificate"
	case strings.Contains(text, "expired certificate"):
		what = "this node's certificate has expired"
	default:
		return err
	}
	return &explained{what, err}
}
