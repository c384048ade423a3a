package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"golang.org/x/oauth2"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (p *program) loginCommand() *cobra.Command {
	var noBrowser, yes bool
	cmd := p.withEngine(&cobra.Command{
		Use:   "login",
		Short: "log in with single sign-on",
		Long: `Logs you in through a browser, and saves the login for later commands to the same engine. Over SSH,
it prints a URL that you can open on any machine, and asks for the code shown there.`,
		Example: "heddle -e prod login\nheddle -e prod login --no-browser",
		Args:    namedArgs(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		startURL, err := p.findLoginURL(ctx, e, yes)
		if err != nil {
			return err
		}
		verifier := oauth2.GenerateVerifier()
		code, err := p.obtainLoginCode(ctx, startURL, oauth2.S256ChallengeFromVerifier(verifier), noBrowser)
		if err != nil {
			return err
		}
		return p.redeemLoginCode(ctx, e, code, verifier)
	})
	cmd.Flags().BoolVar(&noBrowser, "no-browser", false, "do not open a browser on this machine")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation if the admin page's address differs from --engine")
	return cmd
}

// findLoginURL asks the engine where a browser begins to log in.
func (p *program) findLoginURL(ctx context.Context, e *dial.Engine, yes bool) (string, error) {
	res, err := e.Access.WhoAmI(ctx, connect.NewRequest(&heddlev1.AccessServiceWhoAmIRequest{}))
	if err != nil {
		return "", err
	}
	startURL := res.Msg.GetSsoUrl()
	addrs := strings.Join(p.engine.Addrs, ", ")
	if startURL == "" {
		return "", fmt.Errorf("%s is not configured for single sign-on; if it needs a token, send one with --token (or HEDDLE_TOKEN)", addrs)
	}
	if err := dial.CheckAddr(startURL); err != nil {
		return "", fmt.Errorf("the engine's login URL: %w", err)
	}
	pageURL := strings.TrimSuffix(startURL, "/sso/login")
	if slices.ContainsFunc(p.engine.Addrs, func(addr string) bool { return strings.TrimRight(addr, "/") == pageURL }) {
		return startURL, nil
	}
	// A server could name the page of another installation, to get the person's login for that one.
	return startURL, p.confirm(yes, "%s will receive your login for %s. Do both addresses belong to the same Heddle installation?", addrs, pageURL)
}

// redeemLoginCode exchanges a code for a login, and saves that.
func (p *program) redeemLoginCode(ctx context.Context, e *dial.Engine, code, verifier string) error {
	res, err := e.Access.Login(ctx, connect.NewRequest(&heddlev1.AccessServiceLoginRequest{Code: code, Verifier: verifier}))
	if refusal, ok := errors.AsType[*connect.Error](err); ok && refusal.Code() == connect.CodeUnauthenticated {
		return fmt.Errorf("%s; try again: %s", refusal.Message(), p.commandLine("login"))
	}
	if err != nil {
		return err
	}
	who := res.Msg
	if err := p.engine.SaveLogin(p.env, who.GetToken()); err != nil {
		return fmt.Errorf("save the login: %w", err)
	}
	who.Token = "" // --output json prints the message
	if p.engine.Token != "" && !p.engine.TokenIsLogin {
		fmt.Fprintln(p.stderr, "your token takes precedence over this login; to use the login, remove --token, HEDDLE_TOKEN or the engine's token-file setting")
	}
	role := strings.ToLower(strings.TrimPrefix(who.GetRole().String(), "ROLE_"))
	until := who.GetExpiresAt().AsTime().In(p.now.Location()).Format("2006-01-02 15:04 MST")
	return p.printResult(who, who.GetName(), "logged in as %s with the role %s, until %s", who.GetName(), role, until)
}

func (p *program) logoutCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:     "logout",
		Short:   "remove your login from this machine",
		Example: "heddle -e prod logout",
		Args:    namedArgs(),
	}, func(context.Context, *dial.Engine, []string) error {
		wasLoggedIn, err := p.engine.ForgetLogin(p.env)
		if err != nil {
			return err
		}
		addrs := strings.Join(p.engine.Addrs, ",")
		if !wasLoggedIn {
			return p.printResult(&heddlev1.AccessServiceLogoutResponse{}, addrs, "you were not logged in at %s", addrs)
		}
		return p.printResult(&heddlev1.AccessServiceLogoutResponse{}, addrs, "logged out of %s", addrs)
	})
}
