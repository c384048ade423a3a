package access

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// maxQueuesBytes bounds the queues of a scope, with their commas. A scope has to fit into the header of a forwarded call.
const maxQueuesBytes = 10_000

// Scope limits a caller to the jobs of some queues, of one tenant, or of both. The zero value is unrestricted.
type Scope struct {
	queues string // separated by commas; a slice would keep Caller from being comparable
	tenant string
}

// NewScope returns a scope for the given queues and tenant. A queue name that ends with * matches all queues with
// that prefix. If queues is empty, the scope covers all queues. If tenant is empty, it covers all tenants.
func NewScope(queues []string, tenant string) (Scope, error) {
	for _, queue := range queues {
		if !isName(queue) || strings.ContainsAny(strings.TrimSuffix(queue, "*"), "*,") {
			return Scope{}, fmt.Errorf("queues: %q is not a queue name, or a prefix followed by *, such as shop-*", queue)
		}
	}
	joined := strings.Join(queues, ",")
	if len(joined) > maxQueuesBytes {
		return Scope{}, fmt.Errorf("queues: the %d names take %d bytes, but the limit is %d; use a common prefix, such as shop-*", len(queues), len(joined), maxQueuesBytes)
	}
	if tenant != "" && (!isName(tenant) || strings.ContainsAny(tenant, "*,")) {
		return Scope{}, fmt.Errorf("tenant: %q is not the name of one tenant, such as acme; give each tenant a token of its own", tenant)
	}
	return Scope{queues: joined, tenant: tenant}, nil
}

// ParseScope parses a scope in the format that String returns, such as "queues=shop,shop-* tenant=acme".
func ParseScope(text string) (Scope, error) {
	settings, err := parseSettings(strings.Fields(text), "queues", "tenant")
	if err != nil {
		return Scope{}, err
	}
	return scopeOfSettings(settings)
}

func isName(text string) bool {
	return text != "" && len(text) <= bounds.Text && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// IsZero reports whether the scope is unrestricted.
func (s Scope) IsZero() bool { return s == Scope{} }

// Queues returns the queues in the format that NewScope accepts.
func (s Scope) Queues() []string {
	if s.queues == "" {
		return nil
	}
	return strings.Split(s.queues, ",")
}

// Tenant returns the tenant. It is empty if the scope covers all tenants.
func (s Scope) Tenant() string { return s.tenant }

// HasQueue reports whether a queue is in the scope.
func (s Scope) HasQueue(queue string) bool {
	if s.queues == "" {
		return true
	}
	for pattern := range strings.SplitSeq(s.queues, ",") {
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		if queue == pattern || isPrefix && strings.HasPrefix(queue, prefix) {
			return true
		}
	}
	return false
}

// String returns the scope in token file format, such as "queues=shop,shop-* tenant=acme".
func (s Scope) String() string {
	var words []string
	if s.queues != "" {
		words = append(words, "queues="+escapeValue(s.queues))
	}
	if s.tenant != "" {
		words = append(words, "tenant="+escapeValue(s.tenant))
	}
	return strings.Join(words, " ")
}

// escapeValue writes the characters that would end a word of a token file as in a URL.
func escapeValue(value string) string {
	var escaped strings.Builder
	for _, c := range value {
		if c == '%' || c == '#' || unicode.IsSpace(c) {
			escaped.WriteString(url.PathEscape(string(c)))
		} else {
			escaped.WriteRune(c)
		}
	}
	return escaped.String()
}

// parseSettings reads words such as queues=shop. Each must have one of the names, and no name may come twice.
func parseSettings(words []string, names ...string) (map[string]string, error) {
	settings := map[string]string{}
	for _, word := range words {
		name, escaped, _ := strings.Cut(word, "=")
		value, err := url.PathUnescape(escaped)
		switch {
		case !slices.Contains(names, name): // the word may be a token, so it is not shown
			return nil, fmt.Errorf("each field after the hash must begin with one of %s=; a field cannot contain spaces", strings.Join(names, "=, "))
		case err != nil:
			return nil, fmt.Errorf("%s: %q has an unescaped %%; write it as %%25", name, escaped)
		case value == "":
			return nil, fmt.Errorf("%s: has no value; write it directly after the =", name)
		case settings[name] != "":
			return nil, fmt.Errorf("%s: is set twice, to %q and %q; keep one of them", name, settings[name], value)
		}
		settings[name] = value
	}
	return settings, nil
}

func scopeOfSettings(settings map[string]string) (Scope, error) {
	return NewScope(Scope{queues: settings["queues"]}.Queues(), settings["tenant"])
}

// rightsWord returns the role and the scope of a caller as one word, for a call that goes to another engine. An engine
// that does not know scopes finds no role in such a word, and refuses the call.
func rightsWord(c Caller) string {
	if c.Scope.IsZero() {
		return c.Role.String()
	}
	return c.Role.String() + ";" + url.QueryEscape(c.Scope.String())
}

// parseRightsWord reads what rightsWord writes. It returns Nobody unless it understands all of it.
func parseRightsWord(word string) (Role, Scope) {
	roleWord, escapedScope, hasScope := strings.Cut(word, ";")
	role, err := ParseRole(roleWord)
	if err != nil || !hasScope {
		return role, Scope{}
	}
	text, err := url.QueryUnescape(escapedScope)
	if err != nil {
		return Nobody, Scope{}
	}
	scope, err := ParseScope(text)
	if err != nil || scope.IsZero() {
		return Nobody, Scope{}
	}
	return role, scope
}
