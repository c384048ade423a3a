// Package sso logs people in through an OpenID Connect provider.
//
// The engines store nothing for that. What they have to remember, they sign with a secret that they share,
// and give to the browser or the terminal. So any engine can answer any step:
//
//  1. /sso/login sends the browser to the provider, and keeps a pendingLogin in a cookie.
//  2. /sso/callback asks the provider who has come back. A browser gets its login as a cookie.
//  3. A terminal gets a code instead, which only that terminal can exchange for a login.
//
// The provider is called only in the first two steps. The package starts no goroutine that
// outlives those calls, and is safe for concurrent use.
package sso

import (
	"log/slog"
	"net/url"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/concurrency/logthrottle"
)

// Config has the fields of engine.OIDC, which explains and checks them, and fills in the defaults.
type Config struct {
	Issuer       string
	ClientID     string
	ClientSecret string
	Roles        map[string]access.Role
	GroupScopes  map[string]access.Scope
	Scopes       []string
	NameClaim    string
	GroupsClaim  string
	LoginSecret  string
	LoginTTL     time.Duration
}

// Service makes logins and checks them.
type Service struct {
	config   Config
	pageURL  *url.URL // without a slash at its end
	provider *provider
	signer   signer
	log      *slog.Logger
	refusals logthrottle.Few
}

// The paths below the admin page.
const (
	startPath    = "/sso/login"
	callbackPath = "/sso/callback"
)

// New returns the Service for the admin page at publicURL. It does not call the provider.
func New(config Config, publicURL string, log *slog.Logger) (*Service, error) {
	pageURL, err := url.Parse(strings.TrimRight(publicURL, "/"))
	if err != nil {
		return nil, err
	}
	return &Service{
		config:   config,
		pageURL:  pageURL,
		provider: newProvider(config, pageURL.String()+callbackPath),
		signer:   signer{secret: config.LoginSecret, site: config.Issuer + " " + pageURL.String()},
		log:      log,
	}, nil
}

// StartURL returns the address at which a browser begins to log in.
func (s *Service) StartURL() string { return s.pageURL.String() + startPath }
