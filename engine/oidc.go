package engine

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/sso"
	"github.com/heddle-io/heddle/internal/network/loopback"
)

// OIDC lets people log in through an OpenID Connect provider. Register Config.PublicURL followed by /sso/callback
// with the provider as the redirect URI. Give all engines the same values.
type OIDC struct {
	// Issuer is the provider's URL, exactly as in its ID tokens. It needs https, except on loopback.
	Issuer string
	// ClientID is the ID under which Heddle is registered with the provider.
	ClientID string
	// ClientSecret is the secret for ClientID. It is empty for a public client.
	ClientSecret string
	// Roles maps group names to the role viewer, operator or admin. A user gets the highest role among their groups. A
	// user who is in none of these groups cannot log in.
	Roles map[string]Role
	// GroupScopes restricts groups in Roles to certain queues or to a tenant, like the scope of a token. An admin group
	// cannot have a scope. A user gets the scopes of the groups that grant their highest role. If any of those groups
	// has no scope, the user is unrestricted.
	GroupScopes map[string]access.Scope
	// Scopes are the OAuth scopes to request in addition to "openid". If empty, they are "profile" and "email".
	Scopes []string
	// NameClaim is the claim that identifies a user in the audit log. If empty, it is "email".
	NameClaim string
	// GroupsClaim is the claim that lists a user's groups. Dots select nested fields, as in "realm_access.roles". If
	// empty, it is "groups".
	GroupsClaim string
	// LoginSecret signs login sessions, so anyone who knows it can impersonate any user. It must have at least 32 random
	// bytes. Changing it logs out all users.
	LoginSecret string
	// LoginTTL is how long a login lasts, from a minute to 7 days. If zero, it is 8 hours.
	LoginTTL time.Duration
}

const (
	minLoginSecretBytes = 32
	maxGroupBytes       = 256 // a login holds a group, and has to fit into a cookie
	defaultLoginTTL     = 8 * time.Hour
	maxLoginTTL         = 7 * 24 * time.Hour
)

// withDefaults also trims the secrets, which often come from files that end with a line break.
func (o OIDC) withDefaults() sso.Config {
	o.ClientSecret = strings.TrimSpace(o.ClientSecret)
	o.LoginSecret = strings.TrimSpace(o.LoginSecret)
	o.NameClaim = cmp.Or(o.NameClaim, "email")
	o.GroupsClaim = cmp.Or(o.GroupsClaim, "groups")
	o.LoginTTL = cmp.Or(o.LoginTTL, defaultLoginTTL)
	o.Roles = maps.Clone(o.Roles)
	o.GroupScopes = maps.Clone(o.GroupScopes)
	if len(o.Scopes) == 0 {
		o.Scopes = []string{"profile", "email"}
	}
	return sso.Config(o)
}

// validateOIDC checks the settings of single sign-on, without a call to the provider.
func (c Config) validateOIDC(fault func(string, ...any)) {
	if c.OIDC == nil {
		return
	}
	o := c.OIDC.withDefaults()
	if c.Authorize != nil {
		fault("OIDC: set it or Authorize, not both")
	}
	if c.PublicURL == "" {
		fault("PublicURL: empty; single sign-on needs the address of the admin page, such as https://heddle.example.com")
	} else if !strings.HasSuffix(strings.TrimRight(c.PublicURL, "/"), c.Prefix) {
		fault("PublicURL: %q is not the URL of the admin page; end it with the prefix %q", c.PublicURL, c.Prefix)
	}
	if !isIssuerURL(o.Issuer) {
		fault("OIDC.Issuer: %q is not an issuer such as https://login.example.com; use https, and omit /.well-known/openid-configuration", o.Issuer)
	}
	if o.ClientID == "" {
		fault("OIDC.ClientID: empty; register Heddle with the identity provider, and set the client ID that it issues")
	}
	if len(o.Roles) == 0 {
		fault("OIDC.Roles: empty, so nobody could log in; give a group a role, such as support=viewer")
	}
	for _, group := range slices.Sorted(maps.Keys(o.Roles)) {
		if group == "" || len(group) > maxGroupBytes {
			fault("OIDC.Roles: the group %q must have 1 to %d bytes", group, maxGroupBytes)
		}
		if role := o.Roles[group]; role != RoleViewer && role != RoleOperator && role != RoleAdmin {
			fault("OIDC.Roles: the group %q has the role %s, which is only for programs; use viewer, operator or admin", group, role)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(o.GroupScopes)) {
		if role := o.Roles[group]; role != RoleViewer && role != RoleOperator {
			fault("OIDC.Roles: the group %q has a scope, but not the role viewer or operator; give it one of those, or no scope", group)
		}
	}
	if len(o.LoginSecret) < minLoginSecretBytes {
		fault(`OIDC.LoginSecret: needs at least %d bytes; make one with "openssl rand -hex 32", and give it to all engines`, minLoginSecretBytes)
	}
	if o.LoginTTL < time.Minute || o.LoginTTL > maxLoginTTL {
		fault("OIDC.LoginTTL: %v is not between 1m and %.0fh", o.LoginTTL, maxLoginTTL.Hours())
	}
}

func isIssuerURL(s string) bool {
	u, err := url.Parse(s)
	if err != nil || !isPageURL(s) || strings.Contains(u.Path, "/.well-known/") {
		return false
	}
	return u.Scheme == "https" || loopback.IsHost(u.Hostname())
}
