package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/cmd/internal/enginecmd"
	"github.com/heddle-io/heddle/cmd/internal/tokenfile"
	"github.com/heddle-io/heddle/engine/access"
)

func (p *program) tokenCommand() *cobra.Command {
	noun := &cobra.Command{Use: "token COMMAND", Short: "manage access tokens for people, programs and workers", Example: "heddle token create grace viewer"}
	addSubcommands(noun, p.tokenCreateCommand(), p.tokenListCommand(), p.tokenRotateCommand())
	return noun
}

// tokenFlags are the flags that limit a new token.
type tokenFlags struct {
	queues          []string
	tenant, expires string
}

func (f *tokenFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.queues, "queues", nil, "limit the token to these `queues`, such as shop,shop-*")
	cmd.Flags().StringVar(&f.tenant, "tenant", "", "limit the token to the jobs of this `tenant`")
	cmd.Flags().StringVar(&f.expires, "expires", "", "`when` the token expires, such as 90d, 2030-01-31 or never")
}

// applyTo changes what the command line has a flag for. An empty flag is an error, because a script with an unset
// variable must not make an unlimited token.
func (f *tokenFlags) applyTo(token *access.Token, cmd *cobra.Command, now time.Time) (err error) {
	for name, isEmpty := range map[string]bool{"queues": len(f.queues) == 0, "tenant": f.tenant == "", "expires": f.expires == ""} {
		if isEmpty && cmd.Flags().Changed(name) {
			return usageErrorf("--%s is empty; give it a value, or omit it", name)
		}
	}
	queues := token.Scope.Queues()
	if len(f.queues) > 0 {
		queues = mapped(f.queues, strings.TrimSpace)
	}
	token.Scope, err = access.NewScope(queues, cmp.Or(f.tenant, token.Scope.Tenant()))
	if err != nil {
		return usageErrorf("--%w", err)
	}
	switch f.expires {
	case "":
	case "never":
		token.Expires = time.Time{}
	default:
		token.Expires, err = when.Future(f.expires, now)
		if err != nil {
			return usageErrorf("--expires: %w", err)
		}
		if !token.Expires.After(now) {
			return usageErrorf("--expires: %q has passed; name a later time, such as 90d", f.expires)
		}
	}
	return nil
}

func (p *program) tokenCreateCommand() *cobra.Command {
	var path string
	var flags tokenFlags
	cmd := &cobra.Command{
		Use:   "create NAME ROLE",
		Short: "create and print a new token; does not need an engine",
		Long: "Creates a token with one of these roles:\n\n" + enginecmd.RolesHelp +
			"\n\nThe token is printed only once. Only its hash is stored in the engine's --tokens file.",
		Example: "heddle token create ada operator --file tokens\nheddle token create mailer worker --file tokens -q\n" +
			"heddle token create web submitter --queues shop --expires 90d --file tokens",
		SuggestFor: []string{"new", "add"},
		Args:       namedArgs("NAME", "ROLE"),
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) != 1 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return []cobra.Completion{"viewer", "operator", "admin", "worker", "submitter", "worker+submitter"}, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			role, err := access.ParseRole(args[1])
			if err != nil {
				return usageErrorf("role %w", err)
			}
			if p.quiet && path == "" {
				return usageErrorf("--quiet hides the line that you would need to copy into the token file; add --file")
			}
			token := access.Token{Name: args[0], Role: role}
			if err := flags.applyTo(&token, cmd, p.now); err != nil {
				return err
			}
			secret, line, err := tokenfile.Create(path, token)
			if err != nil {
				return err
			}
			return p.printSecret(secret, line, path)
		},
	}
	cmd.Flags().StringVar(&path, "file", "", "token `file` to append the token to; created if it does not exist")
	flags.addTo(cmd)
	return cmd
}

// printSecret prints a new token. path is the file that has got its line, if any.
func (p *program) printSecret(secret, line, path string) error {
	switch {
	case p.quiet:
		return p.out.Line("%s", secret)
	case p.format == output.JSON:
		return json.NewEncoder(p.out).Encode(map[string]string{"token": secret, "line": line})
	case path == "":
		_, err := fmt.Fprintf(p.out, "token: %s\nline of the token file: %s\n", secret, line)
		return err
	}
	return p.out.Line("token: %s", secret)
}

func readTokenFile(path string) (*tokenfile.File, error) {
	if path == "" {
		return nil, usageErrorf("--file is missing; name the file that the engine reads with --tokens")
	}
	return tokenfile.Read(path)
}

func (p *program) tokenRotateCommand() *cobra.Command {
	var path, overlapText string
	var flags tokenFlags
	cmd := &cobra.Command{
		Use:   "rotate NAME",
		Short: "replace a token, and keep its name",
		Long: `Prints a new token with the same name, role and scope. The old token stays valid for the --overlap
period, so that you have time to restart your programs with the new token.`,
		Example:    "heddle token rotate web --file tokens --expires 90d\nheddle token rotate ada --file tokens --overlap 0s",
		SuggestFor: []string{"renew"},
		Args:       namedArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			overlap, err := when.Duration(overlapText)
			if err != nil || overlap < 0 {
				return usageErrorf("--overlap: %q is not a duration such as 2h, 7d or 0s", overlapText)
			}
			file, err := readTokenFile(path)
			if err != nil {
				return err
			}
			token, found := file.Newest(args[0])
			switch {
			case !found:
				return fmt.Errorf(`%s has no token with the name %q; "heddle token list" shows the names`, path, args[0])
			case !token.Expires.IsZero() && flags.expires == "":
				return usageErrorf("the token of %s has an expiry time, so the new token needs --expires, such as --expires 90d or --expires never", token.Name)
			}
			if err := flags.applyTo(&token, cmd, p.now); err != nil {
				return err
			}
			secret, line, err := file.Rotate(token, p.now, overlap)
			if err != nil {
				return err
			}
			p.say("the old token stops working by " + when.Show(p.now.Add(overlap), p.now))
			return p.printSecret(secret, line, path)
		},
	}
	cmd.Flags().StringVar(&path, "file", "", "token `file` to change")
	cmd.Flags().StringVar(&overlapText, "overlap", "24h", "`time` for which the old token still works")
	flags.addTo(cmd)
	return cmd
}

func (p *program) tokenListCommand() *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:         "list",
		Short:       "list the names, roles, scopes and expiry times in a token file",
		Example:     "heddle token list --file tokens",
		SuggestFor:  []string{"ls", "show"},
		Annotations: allowsCSV,
		Args:        namedArgs(),
		RunE: func(*cobra.Command, []string) error {
			file, err := readTokenFile(path)
			if err != nil {
				return err
			}
			return p.printTokens(file.Tokens)
		},
	}
	cmd.Flags().StringVar(&path, "file", "", "token `file` to read")
	return cmd
}

// listedToken is a token in the output for programs.
type listedToken struct {
	Name    string   `json:"name"`
	Role    string   `json:"role"`
	Queues  []string `json:"queues"`
	Tenant  string   `json:"tenant"`
	Expires string   `json:"expires"`
	Expired bool     `json:"expired"`
}

func (p *program) printTokens(tokens []access.Token) error {
	listed := []listedToken{}
	var rows, records [][]string
	for _, token := range tokens {
		t := listedToken{
			Name: token.Name, Role: token.Role.String(), Queues: append([]string{}, token.Scope.Queues()...),
			Tenant: token.Scope.Tenant(), Expired: token.HasExpired(p.now),
		}
		expiry := "never"
		if !token.Expires.IsZero() {
			t.Expires = token.Expires.UTC().Format(time.RFC3339)
			expiry = when.Show(token.Expires, p.now)
		}
		if t.Expired {
			expiry += " (expired)"
		}
		listed = append(listed, t)
		rows = append(rows, []string{t.Name, t.Role, cmp.Or(token.Scope.String(), "unlimited"), expiry})
		records = append(records, []string{t.Name, t.Role, strings.Join(t.Queues, ","), t.Tenant, t.Expires, strconv.FormatBool(t.Expired)})
	}
	switch {
	case p.quiet:
		return printIDs(p, listed, func(t listedToken) string { return t.Name })
	case p.format == output.JSON:
		return json.NewEncoder(p.out).Encode(map[string][]listedToken{"tokens": listed})
	case p.format == output.CSV:
		return p.out.CSV([]string{"name", "role", "queues", "tenant", "expires", "expired"}, records)
	}
	return p.out.Grid(output.Grid{Columns: []output.Column{{Title: "name"}, {Title: "role"}, {Title: "scope"}, {Title: "expires"}}, Rows: rows})
}
