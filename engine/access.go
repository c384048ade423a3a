package engine

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/admin"
	"github.com/heddle-io/heddle/internal/port"
)

// Role says what a caller may do. The zero value is no role: such a caller may
// only log in and ask whether the engine is well.
type Role = access.Role

// The roles that [Config.Authorize] can return. An operator may do everything
// that a viewer or a worker may do, and an admin everything that an operator
// may do.
const (
	// RoleViewer sees everything, except arguments and results if
	// Config.HidePayloads is set.
	RoleViewer = access.Viewer
	// RoleOperator also submits and manages jobs, workflows, queues and workers.
	RoleOperator = access.Operator
	// RoleAdmin also changes the cluster.
	RoleAdmin = access.Admin
	// RoleWorker runs jobs, and nothing else.
	RoleWorker = access.Worker
)

// NewToken creates a token. It returns the secret for its holder, and the line
// for the file that Config.Tokens names. The line contains only a hash of the
// secret.
func NewToken(name string, role Role) (secret, line string, err error) {
	return access.NewToken(name, role)
}

// minSecretBytes is the shortest secret of a cluster, in bytes.
const minSecretBytes = 16

func (c Config) validateAccess(fault func(string, ...any)) {
	if c.Prefix != "" && (!strings.HasPrefix(c.Prefix, "/") || strings.HasSuffix(c.Prefix, "/")) {
		fault("Prefix: %q must start with a slash and not end with one", c.Prefix)
	}
	if u, err := url.Parse(c.PublicURL); c.PublicURL != "" && (err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.RawQuery != "" || u.Fragment != "") {
		fault("PublicURL: %q is not the address of a page, such as https://heddle.example.com", c.PublicURL)
	}
	if c.Tokens != "" && c.Authorize != nil {
		fault("Tokens: %q is set, but so is Authorize; set only one of them", c.Tokens)
	}
	if c.Anonymous > access.Admin {
		fault("Anonymous: %q is not one of viewer, operator, admin", c.Anonymous)
	}
	if c.ClusterSecret != "" && len(c.ClusterSecret) < minSecretBytes {
		fault("ClusterSecret: too short; it needs at least %d bytes", minSecretBytes)
	}
	if len(c.Peers) > 0 && c.TLSCA == "" && c.ClusterSecret == "" && (c.Tokens != "" || c.Authorize != nil) {
		fault("ClusterSecret: empty, and there are no certificates; this engine checks who calls it, so give all nodes the same secret, or set TLSCert, TLSKey and TLSCA")
	}
	if len(c.Peers) > 0 && c.TLSCA == "" && c.ClusterSecret == "" && c.Anonymous != access.Admin {
		for _, addr := range append([]string{c.Listen, c.Advertise}, c.Peers...) {
			if host, _, err := splitAddr(addr); err == nil && !loopback(host) {
				fault("ClusterSecret: empty, and there are no certificates, so anybody who can reach %q could pass for a node; give all nodes the same secret, or set TLSCert, TLSKey and TLSCA", addr)
				break
			}
		}
	}
	for _, origin := range c.AllowOrigins {
		if u, err := url.Parse(origin); origin != "*" && (err != nil || u.Scheme == "" || u.Host == "" || u.Scheme+"://"+u.Host != origin) {
			fault("AllowOrigins: %q is not a site such as https://shop.example.com; it has no path and no slash at its end", origin)
		}
	}
	if c.Demo != nil && !json.Valid(c.Demo) {
		fault("Demo: not valid JSON")
	}
}

// lowerCaseOrigins are Config.AllowOrigins as browsers write them.
func (c Config) lowerCaseOrigins() []string {
	all := make([]string, len(c.AllowOrigins))
	for i, origin := range c.AllowOrigins {
		all[i] = strings.ToLower(origin)
	}
	return all
}

// newGate makes what says who calls.
func (e *Engine) newGate() (*access.Gate, error) {
	config := access.Config{
		Authorize: e.cfg.Authorize, Anonymous: e.cfg.Anonymous, Secret: e.cfg.ClusterSecret,
		ReadOnly: e.cfg.ReadOnly, HidePayloads: e.cfg.HidePayloads,
	}
	if e.cfg.Tokens != "" {
		tokens, err := access.OpenTokens(e.cfg.Tokens, e.log)
		if err != nil {
			return nil, err
		}
		config.Tokens = tokens
	}
	if e.cfg.TLSCA != "" {
		config.PeerCert = hasPeerCert
	}
	return access.NewGate(config), nil
}

// hasPeerCert tells whether a request came over a connection on which a node of
// that id, "" any, has shown its certificate.
func hasPeerCert(r *http.Request, node string) bool {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return false
	}
	return node == "" || port.Names(r.TLS.PeerCertificates[0], node) == nil
}

// newAdminPage is the admin page.
func (e *Engine) newAdminPage(welcome http.Handler) (http.Handler, error) {
	h, err := admin.New(admin.Config{Demo: e.cfg.Demo, Welcome: welcome})
	if err != nil {
		return nil, fmt.Errorf("admin page: %w", err)
	}
	return h, nil
}
