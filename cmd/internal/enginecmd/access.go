package enginecmd

import (
	"cmp"
	"flag"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/tokenfile"
	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/program/envflag"
)

// accessFlags say who may do what.
func accessFlags(fs *flag.FlagSet, c *engine.Config) {
	fs.StringVar(&c.Tokens, "tokens", "", "`file` of accepted tokens, created with \"heddle token create\"")
	fs.Func("allow-anonymous", "`role` of callers without a token: viewer, operator or admin; \"serve\" needs this flag, --tokens or --oidc-issuer", func(word string) (err error) {
		c.Anonymous, err = access.ParseRole(word)
		return err
	})
	fs.StringVar(&c.PublicURL, "public-url", "", "`address` at which people reach the admin page, such as https://heddle.example.com; used as the base of approval links")
	fs.BoolVar(&c.ReadOnly, "read-only", false, "refuse every change; jobs that were already submitted keep running")
	fs.BoolVar(&c.HidePayloads, "hide-payloads", false, "hide the arguments, headers, results and log lines of jobs from viewers")
	fs.Func("allow-origins", "comma-separated `sites` whose pages may use a read token to fetch a run's progress from the browser, "+
		"such as https://shop.example.com", func(list string) error {
		c.AllowOrigins = nil
		for _, origin := range strings.Split(list, ",") {
			origin = strings.TrimSpace(origin)
			if origin != "" {
				c.AllowOrigins = append(c.AllowOrigins, origin)
			}
		}
		return nil
	})
}

// checkCredentials returns an error if nobody could call an engine that trusts no local program.
func (p program) checkCredentials(c engine.Config) error {
	if c.Tokens != "" || c.OIDC != nil || c.Anonymous != access.Nobody {
		return nil
	}
	return fmt.Errorf(`--tokens (or %s), --oidc-issuer or --allow-anonymous is required, so that the engine knows who may call it
create a token with "%s me admin --file tokens", start the engine with --tokens tokens, and give clients the token in HEDDLE_TOKEN
to let everybody who can reach the engine call it without a token, set --allow-anonymous to viewer, operator or admin`,
		envflag.Variable("tokens"), p.tokenCommand())
}

// tokenCommand returns the command that creates a token.
func (p program) tokenCommand() string {
	if p.inHeddle() {
		return "heddle token create"
	}
	return cmp.Or(command("engine"), "engine") + " token"
}

// RolesHelp describes the roles in the help of the commands that create tokens.
const RolesHelp = `  viewer            sees jobs, workflows and the cluster, but changes nothing
  operator          also submits and manages jobs, workflows, queues and workers
  admin             also changes the cluster
  worker            runs jobs
  submitter         submits runs, and can post to and wait for its own runs
  worker+submitter  combines the worker and submitter roles`

const tokenSynopsis = `token NAME ROLE [flags]

Creates a token with one of these roles:
` + RolesHelp + `
The token is printed once; only its hash is stored. Heddle's programs read it from
HEDDLE_TOKEN, other programs send it as "Authorization: Bearer TOKEN", and people
use it to log in to the admin page. "heddle token" also sets a scope and an expiry.`

// token makes a token and its line in a token file.
func (p program) token(args []string) error {
	fs := p.flags("token", tokenSynopsis)
	file := fs.String("file", "", "token `file` to append the token to; created if it does not exist")
	var words []string
	for len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		words, args = append(words, args[0]), args[1:]
	}
	if err := p.parse(fs, args); err != nil {
		return err
	}
	words = append(words, fs.Args()...)
	if len(words) != 2 {
		fmt.Fprintln(p.err, "engine token: needs a name and a role, such as: engine token ada operator")
		fs.Usage()
		return errUsage
	}
	role, err := access.ParseRole(words[1])
	if err != nil {
		return fmt.Errorf("role %w", err)
	}
	secret, line, err := tokenfile.Create(*file, access.Token{Name: words[0], Role: role})
	if err != nil {
		return err
	}
	fmt.Fprintf(p.out, "token: %s\n", secret)
	if *file == "" {
		fmt.Fprintf(p.out, "line of the token file: %s\n", line)
	}
	return nil
}
