package enginecmd

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"syscall"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/postgres/pgembed"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
	"github.com/heddle-io/heddle/internal/program/envflag"
	"github.com/heddle-io/heddle/schema"
)

// explain prints an error, every line of it under the program's name, and what
// to do about it where that is known.
func (p program) explain(err error) {
	say := func(line string) { fmt.Fprintf(p.err, "%s: %s\n", p.name, line) }
	text := flagged(err.Error())
	for line := range strings.Lines(text) {
		say(strings.TrimPrefix(strings.TrimPrefix(strings.TrimSuffix(line, "\n"), "engine: "), "pgembed: "))
	}
	for _, h := range []struct {
		err  error
		what string
	}{
		{syscall.EADDRINUSE, "another program, perhaps another engine, is already using this address; stop it, or choose another address with --listen"},
		{syscall.EADDRNOTAVAIL, "this machine does not have this address; set --listen to a local address, and --advertise to the address that other machines connect to"},
		{engine.ErrDataDirInUse, "stop the other engine, or give this one a directory of its own with --data-dir"},
		{pgembed.ErrInUse, fmt.Sprintf(`"%s dev" is probably running already, in another terminal; use that one, or start this one with its own --data-dir and --listen`, p.name)},
		{engine.ErrForeign, "if you use --data-dir, start with the data directory that belongs to this database; if that directory is permanently lost, start once with --adopt"},
		{schema.ErrOlder, `run "` + p.name + ` migrate up", or start without --migrate=false`},
		{schema.ErrInUse, "stop all engines first, then try again"},
	} {
		if errors.Is(err, h.err) {
			say(h.what)
		}
	}
	if refused := sqlstate.Find(err); refused != nil {
		if cure := sqlstate.Of(refused.SQLState()).Cure; cure != "" {
			flag := fmt.Sprintf("--postgres (or %s)", envflag.Variable("postgres"))
			say(strings.ReplaceAll(cure, "--postgres", flag))
		}
	}
}

// flagOf names the flag that sets a field of the configuration.
var flagOf = map[string]string{
	"Postgres": "postgres", "Schema": "schema", "MaxConns": "max-conns", "DataDir": "data-dir", "NodeID": "node-id",
	"Listen": "listen", "Pprof": "pprof", "SessionTTL": "session-ttl", "Flushers": "flushers", "Retention": "retention",
	"MaxBody": "max-body", "MaxNodes": "max-nodes", "OnProblem": "on-problem", "RetentionRules": "retention-rules", "AuditRetention": "audit-retention",
	"Discover": "discover", "DiscoverListen": "discover-listen", "DiscoverAdvertise": "discover-advertise",
	"Adopt": "adopt", "Advertise": "advertise", "Peers": "peers", "ClusterExpect": "cluster-expect", "RaftProfile": "raft-profile",
	"Tokens": "tokens", "Anonymous": "allow-anonymous", "ClusterSecret": "cluster-secret",
	"PublicURL": "public-url", "PublicTLSCert": "public-tls-cert", "PublicTLSKey": "public-tls-key",
	"OIDC.Issuer": "oidc-issuer", "OIDC.ClientID": "oidc-client-id", "OIDC.Roles": "oidc-roles",
	"OIDC.LoginSecret": "oidc-login-secret", "OIDC.LoginTTL": "oidc-login-ttl",
	"TLSCert": "tls-cert", "TLSKey": "tls-key", "TLSCA": "tls-ca", "AllowPlaintext": "allow-plaintext",
}

// fieldWord finds the fields that a sentence about another one names.
var fieldWord = regexp.MustCompile(`\b(Adopt|Advertise|AllowPlaintext|ClusterExpect|DataDir|Discover|DiscoverAdvertise|DiscoverListen|Listen|NodeID|Peers|PublicTLSCert|PublicTLSKey|TLSCert|TLSKey|TLSCA)\b`)

func flagged(text string) string {
	return fieldWord.ReplaceAllStringFunc(text, func(field string) string { return "--" + flagOf[field] })
}

// check gives the faults of a configuration in the words of the command line.
func check(c engine.Config) error {
	err := c.Validate()
	if err == nil {
		return nil
	}
	var faults []error
	for line := range strings.Lines(err.Error()) {
		line = strings.TrimSuffix(line, "\n")
		if field, rest, ok := strings.Cut(line, ": "); ok && flagOf[field] != "" {
			line = "--" + flagOf[field] + ": " + rest
		}
		faults = append(faults, errors.New(flagged(line)))
	}
	return errors.Join(faults...)
}
