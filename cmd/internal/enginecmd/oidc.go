package enginecmd

import (
	"encoding/csv"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/access"
)

// oidcFlags set up single sign-on. Any of them turns it on, so that a missing one is reported.
func oidcFlags(fs *flag.FlagSet, c *engine.Config) {
	var o engine.OIDC
	define := func(name, usage string, set func(string) error) {
		fs.Func(name, usage, func(value string) error {
			if value == "" {
				return nil
			}
			c.OIDC = &o
			return set(value)
		})
	}
	text := func(field *string) func(string) error {
		return func(value string) error {
			*field = value
			return nil
		}
	}
	define("oidc-issuer", "`URL` of the OpenID Connect provider through which people log in", text(&o.Issuer))
	define("oidc-client-id", "OpenID Connect client `id` of this Heddle installation", text(&o.ClientID))
	define("oidc-client-secret", "OpenID Connect client `secret`; prefer setting HEDDLE_OIDC_CLIENT_SECRET", text(&o.ClientSecret))
	define("oidc-login-secret", "`secret` that signs login sessions; must be the same on all engines; prefer setting HEDDLE_OIDC_LOGIN_SECRET", text(&o.LoginSecret))
	define("oidc-name-claim", "OpenID Connect `claim` to use as the user name (default email)", text(&o.NameClaim))
	define("oidc-groups-claim", "OpenID Connect `claim` that lists the user's groups (default groups)", text(&o.GroupsClaim))
	o.Roles = map[string]engine.Role{}
	o.GroupScopes = map[string]access.Scope{}
	define("oidc-roles", "comma-separated `groups` with their roles and scopes, such as 'support=viewer,shop=operator queues=shop-*'", func(list string) error {
		return addGroupRoles(&o, list)
	})
	define("oidc-scopes", "comma-separated `scopes` to ask the provider for (default profile,email)", func(list string) error {
		o.Scopes = strings.Fields(strings.ReplaceAll(list, ",", " "))
		return nil
	})
	define("oidc-login-ttl", "`duration` of a login session (default 8h)", func(value string) (err error) {
		o.LoginTTL, err = time.ParseDuration(value)
		if err != nil || o.LoginTTL == 0 {
			return errors.New("use a duration such as 30m or 8h")
		}
		return nil
	})
}

// scopedGroupPattern splits GROUP=ROLE from the scope that follows it.
var scopedGroupPattern = regexp.MustCompile(`^(.*=\s*(?:viewer|operator|admin))\s+((?:queues|tenant)=.*)$`)

// addGroupRoles reads a list of GROUP=ROLE, each of which may be followed by a scope. It is CSV, because the groups of a directory have commas in their names.
func addGroupRoles(o *engine.OIDC, list string) error {
	const hint = `write GROUP=ROLE, where ROLE is viewer, operator or admin; quote a pair that contains a comma, as in support=viewer,"cn=ops,dc=example=admin"`
	reader := csv.NewReader(strings.NewReader(list))
	reader.TrimLeadingSpace = true
	reader.FieldsPerRecord = -1
	lines, err := reader.ReadAll()
	if err != nil {
		return fmt.Errorf("%w; %s", err, hint)
	}
	for _, pair := range slices.Concat(lines...) {
		if pair == "" {
			continue
		}
		var scope access.Scope
		if match := scopedGroupPattern.FindStringSubmatch(pair); match != nil {
			scope, err = access.ParseScope(match[2])
			if err != nil {
				return fmt.Errorf("%q has no valid scope, such as queues=shop-* tenant=acme: %w", pair, err)
			}
			pair = match[1]
		}
		equals := strings.LastIndexByte(pair, '=')
		role, err := access.ParseRole(strings.TrimSpace(pair[equals+1:]))
		if equals < 0 || err != nil {
			return fmt.Errorf("%q is not a group with a role; %s", pair, hint)
		}
		group := strings.TrimSpace(pair[:equals])
		earlier, isRepeat := o.Roles[group]
		if isRepeat && earlier != role {
			return fmt.Errorf("the group %q has the roles %s and %s; keep one", group, earlier, role)
		}
		if isRepeat && o.GroupScopes[group] != scope {
			return fmt.Errorf("the group %q has the scopes %q and %q; keep one", group, o.GroupScopes[group], scope)
		}
		o.Roles[group] = role
		if !scope.IsZero() {
			o.GroupScopes[group] = scope
		}
	}
	return nil
}
