package access

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/text/textfile"
)

// hashPrefix marks a hash in a token file.
const hashPrefix = "sha256:"

// maxName is the longest name of a token, in bytes.
const maxName = 100

// Token is one entry of a token file. It contains only a hash of the secret that the client sends.
type Token struct {
	Name  string
	Role  Role
	Scope Scope
	// Expires is the time from which the token is refused. If it is zero, the token never expires.
	Expires time.Time
	// LineNumber is the line on which ParseTokens found the token, starting at 1.
	LineNumber int

	hash [sha256.Size]byte
}

// NewToken creates a token, and returns its secret and its line for a token file. The secret cannot be recovered
// from the line.
func NewToken(name string, role Role) (secret, line string, err error) {
	return Token{Name: name, Role: role}.Issue()
}

// Issue returns a new secret with the name and the permissions of t, and its line for a token file.
func (t Token) Issue() (secret, line string, err error) {
	if err := errors.Join(checkName(t.Name), t.checkScope()); err != nil {
		return "", "", err
	}
	secret, hash := NewSecret("heddle_")
	copy(t.hash[:], hash)
	return secret, t.Line(), nil
}

// Line returns the line of a token that ParseTokens has read, without a line break. The scope and the expiry are
// extra fields, so an engine that does not support them rejects the file.
func (t Token) Line() string {
	line := fmt.Sprintf("%s %s %s%x", t.Name, t.Role, hashPrefix, t.hash)
	if !t.Scope.IsZero() {
		line += " " + t.Scope.String()
	}
	if !t.Expires.IsZero() {
		line += " expires=" + formatExpiry(t.Expires)
	}
	return line
}

// formatExpiry writes a time in UTC and in whole seconds. At the ends of the calendar, that could give a year of five digits
// or the zero time, which parseExpiry refuses. Such a time is written as it was given.
func formatExpiry(at time.Time) string {
	if year := at.UTC().Year(); year <= 1 || year > 9999 {
		return at.Format(time.RFC3339Nano)
	}
	return at.UTC().Format(time.RFC3339)
}

// HasExpired reports whether the token is refused at the time now.
func (t Token) HasExpired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

// checkScope refuses a scope that leaves nothing of the role.
func (t Token) checkScope() error {
	switch {
	case t.Role == Admin && !t.Scope.IsZero():
		return fmt.Errorf("the role admin applies to the whole cluster, so it cannot be limited to %s; use the role operator", t.Scope)
	case (t.Role == Worker || t.Role == SubmittingWorker) && t.Scope.tenant != "":
		return fmt.Errorf("a worker gets all jobs of its queues, so it cannot be limited to the tenant %q; give the tenant a queue, and limit the token to that queue", t.Scope.tenant)
	}
	return nil
}

// MayNameToken reports whether a caller name could belong to a token. It is false for the names that the engine
// gives to people, to Postgres roles, to its own process and to callers without a token.
func MayNameToken(name string) bool {
	return name != "" && name != Anonymous && name != ownProcess && !strings.HasSuffix(name, PersonSuffix) && !strings.HasPrefix(name, "postgres:")
}

func checkName(name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("name %q: must have 1 to %d bytes", name, maxName)
	}
	for _, c := range name {
		if c < '!' || c > '~' || c == '#' {
			return fmt.Errorf("name %q: use only printable ASCII characters, without spaces or #", name)
		}
	}
	return nil
}

// ParseTokens parses a token file and reports all its errors at once. Empty lines and # comments are ignored. A name
// may be repeated if its earlier line has an expiry time, as happens during token rotation.
func ParseTokens(text []byte) ([]Token, error) {
	var list []Token
	var faults []error
	neverExpires := map[string]bool{} // by name
	for i, line := range strings.Split(string(textfile.AsUTF8(text)), "\n") {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		t, err := parseToken(fields)
		t.LineNumber = i + 1
		switch {
		case err != nil:
			faults = append(faults, fmt.Errorf("line %d: %w", t.LineNumber, err))
		case neverExpires[t.Name]:
			faults = append(faults, fmt.Errorf("line %d: the name %q is already in the file; choose another one", t.LineNumber, t.Name))
		default:
			neverExpires[t.Name] = t.Expires.IsZero()
			list = append(list, t)
		}
	}
	return list, errors.Join(faults...)
}

// CheckTokens reports all errors in the text of a token file.
func CheckTokens(text []byte) error {
	_, err := ParseTokens(text)
	return err
}

func parseToken(fields []string) (t Token, err error) {
	if len(fields) < 3 {
		return t, errors.New(`must be "name role sha256:hash"`)
	}
	t.Name = fields[0]
	if err := checkName(t.Name); err != nil {
		return t, err
	}
	t.Role, err = ParseRole(fields[1])
	if err != nil {
		return t, fmt.Errorf("role %w", err)
	}
	digits, hasPrefix := strings.CutPrefix(fields[2], hashPrefix)
	hash, err := hex.DecodeString(digits)
	if !hasPrefix || err != nil || len(hash) != sha256.Size {
		// What stands there may be a token somebody forgot to hash: not shown.
		return t, fmt.Errorf("the third word must be %q followed by 64 hexadecimal digits; \"engine token\" creates such a line", hashPrefix)
	}
	copy(t.hash[:], hash)
	settings, err := parseSettings(fields[3:], "queues", "tenant", "expires")
	if err != nil {
		return t, err
	}
	t.Scope, err = scopeOfSettings(settings)
	if err != nil {
		return t, err
	}
	t.Expires, err = parseExpiry(settings["expires"])
	if err != nil {
		return t, err
	}
	return t, t.checkScope()
}

// parseExpiry reads a time, or a day, which stands for its beginning in UTC. An empty text is the zero time.
func parseExpiry(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if at, err := time.Parse(layout, text); err == nil && !at.IsZero() {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("expires: %q is not a date or a timestamp with a time zone, such as 2030-01-31 or 2030-01-31T12:00:00Z", text)
}
