package engine

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/admin"
	"github.com/heddle-io/heddle/internal/loopback"
	"github.com/heddle-io/heddle/internal/port"
)

// Role says what a caller may do. The zero value is no role: such a caller may only log in and ask whether the
// engine is healthy.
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
	// RoleSubmitter submits runs, and posts to and waits for those that were submitted under its name.
	RoleSubmitter = access.Submitter
	// RoleSubmittingWorker may do what RoleWorker and RoleSubmitter may.
	RoleSubmittingWorker = access.SubmittingWorker
)

// NewToken creates a token. It returns the secret for its holder, and the line
// for the file that Config.Tokens names. The line contains only a hash of the
// secret.
func NewToken(name string, role Role) (secret, line string, err error) {
	return access.NewToken(name, role)
}

// minSecretBytes is the shortest allowed Config.ClusterSecret.
const minSecretBytes = 16

// validateAccess checks the fields that say who may call the engine, and at which URL.
func (c Config) validateAccess(fault func(string, ...any)) {
	if c.Prefix != "" && (!strings.HasPrefix(c.Prefix, "/") || strings.HasSuffix(c.Prefix, "/")) {
		fault("Prefix: %q must start with a slash and not end with one", c.Prefix)
	}
	if c.PublicURL != "" && !isPageURL(c.PublicURL) {
		fault("PublicURL: %q is not the address of a page, such as https://heddle.example.com", c.PublicURL)
	}
	if c.Tokens != "" && c.Authorize != nil {
		fault("Tokens: %q is set, but so is Authorize; set only one of them", c.Tokens)
	}
	c.validateOIDC(fault)
	if c.Anonymous > access.Admin {
		fault("Anonymous: %q is not one of viewer, operator, admin", c.Anonymous)
	}
	if c.ClusterSecret != "" && len(c.ClusterSecret) < minSecretBytes {
		fault("ClusterSecret: too short; it needs at least %d bytes", minSecretBytes)
	}
	peersCannotAuthenticate := len(c.Peers) > 0 && c.TLSCA == "" && c.ClusterSecret == ""
	checksCallers := c.Tokens != "" || c.Authorize != nil || c.OIDC != nil
	if peersCannotAuthenticate && checksCallers {
		fault("ClusterSecret: empty, and there are no certificates; this engine checks who calls it, so give all nodes the same secret, or set TLSCert, TLSKey and TLSCA")
	}
	if peersCannotAuthenticate && c.Anonymous != access.Admin {
		for _, addr := range append([]string{c.Listen, c.Advertise}, c.Peers...) {
			if host, _, err := splitAddr(addr); err == nil && !loopback.IsHost(host) {
				fault("ClusterSecret: empty, and there are no certificates, so anybody who can reach %q could pass for a node; give all nodes the same secret, or set TLSCert, TLSKey and TLSCA", addr)
				break
			}
		}
	}
	for _, origin := range c.AllowOrigins {
		if origin != "*" && !isOrigin(origin) {
			fault("AllowOrigins: %q is not a site such as https://shop.example.com; it has no path and no slash at its end", origin)
		}
	}
	if c.Demo != nil && !json.Valid(c.Demo) {
		fault("Demo: not valid JSON")
	}
}

// isPageURL reports whether s is an HTTP or HTTPS URL to which a path can be appended.
func isPageURL(s string) bool {
	u, err := url.Parse(s)
	if err != nil {
		return false
	}
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Host != "" && u.RawQuery == "" && u.Fragment == ""
}

// isOrigin reports whether s consists of only a scheme and a host, like the header Origin.
func isOrigin(s string) bool {
	u, err := url.Parse(s)
	return err == nil && u.Scheme != "" && u.Host != "" && u.Scheme+"://"+u.Host == s
}

// lowerCaseOrigins returns AllowOrigins in lower case, which is how browsers send them.
func (c Config) lowerCaseOrigins() []string {
	all := make([]string, len(c.AllowOrigins))
	for i, origin := range c.AllowOrigins {
		all[i] = strings.ToLower(origin)
	}
	return all
}

// newGate returns the gate, which finds the name and the role of each caller.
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
	if e.sso != nil {
		config.Logins = e.sso
	}
	if e.cfg.TLSCA != "" {
		config.PeerCert = hasPeerCert
	}
	return access.NewGate(config), nil
}

// hasPeerCert reports whether the sender of a request has shown a verified certificate that names the given node.
// If node is empty, any verified certificate will do.
func hasPeerCert(r *http.Request, node string) bool {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return false
	}
	return node == "" || port.Names(r.TLS.PeerCertificates[0], node) == nil
}

// newAdminPage returns the handler that serves the admin page.
func (e *Engine) newAdminPage(welcome http.Handler) (http.Handler, error) {
	h, err := admin.New(admin.Config{Demo: e.cfg.Demo, Welcome: welcome})
	if err != nil {
		return nil, fmt.Errorf("admin page: %w", err)
	}
	return h, nil
}
