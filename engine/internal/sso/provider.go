package sso

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/sync/singleflight"
)

// providerTimeout limits each call to the provider.
const providerTimeout = 10 * time.Second

// provider speaks the authorization code flow with the OpenID Connect provider.
type provider struct {
	config      Config
	redirectURL string
	client      *http.Client

	discovered  atomic.Pointer[oidc.Provider]
	discovering singleflight.Group
}

func newProvider(config Config, redirectURL string) *provider {
	// Logins are rare, and a connection that was kept would outlive the engine.
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	return &provider{config: config, redirectURL: redirectURL, client: &http.Client{Transport: transport, Timeout: providerTimeout}}
}

// discover returns the provider's endpoints. They are read at the first login, so that an engine starts while the provider is down.
func (p *provider) discover(ctx context.Context) (*oidc.Provider, error) {
	if known := p.discovered.Load(); known != nil {
		return known, nil
	}
	_, err, _ := p.discovering.Do("", func() (any, error) {
		found, err := oidc.NewProvider(oidc.ClientContext(context.WithoutCancel(ctx), p.client), p.config.Issuer)
		if err != nil {
			return nil, fmt.Errorf("read the configuration of %s: %w", p.config.Issuer, err)
		}
		p.discovered.Store(found)
		return found, nil
	})
	return p.discovered.Load(), err
}

func (p *provider) oauthConfig(endpoints *oidc.Provider) *oauth2.Config {
	config := &oauth2.Config{
		ClientID: p.config.ClientID, ClientSecret: p.config.ClientSecret,
		Endpoint: endpoints.Endpoint(), RedirectURL: p.redirectURL, Scopes: p.config.Scopes,
	}
	if !slices.Contains(config.Scopes, oidc.ScopeOpenID) {
		config.Scopes = append([]string{oidc.ScopeOpenID}, config.Scopes...)
	}
	if config.ClientSecret == "" {
		config.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return config
}

// authURL returns the address of the provider's login form.
func (p *provider) authURL(ctx context.Context, state string, pending pendingLogin) (string, error) {
	endpoints, err := p.discover(ctx)
	if err != nil {
		return "", err
	}
	return p.oauthConfig(endpoints).AuthCodeURL(state, oidc.Nonce(pending.Nonce), oauth2.S256ChallengeOption(pending.Verifier)), nil
}

// exchange returns the claims of the ID token for the provider's code. If they lack the name or the groups, the user info follows.
func (p *provider) exchange(ctx context.Context, code string, pending pendingLogin) ([]claims, error) {
	endpoints, err := p.discover(ctx)
	if err != nil {
		return nil, err
	}
	ctx = oidc.ClientContext(ctx, p.client)
	tokens, err := p.oauthConfig(endpoints).Exchange(ctx, code, oauth2.VerifierOption(pending.Verifier))
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		refusal.Body = nil // an error page may repeat the request, with the client's secret
	}
	if err != nil {
		return nil, fmt.Errorf("exchange the code: %w", err)
	}
	signed, _ := tokens.Extra("id_token").(string)
	idToken, err := endpoints.Verifier(&oidc.Config{ClientID: p.config.ClientID}).Verify(ctx, signed)
	if err != nil {
		return nil, fmt.Errorf("verify the ID token: %w", err)
	}
	if idToken.Nonce != pending.Nonce {
		return nil, errors.New("the ID token has the nonce of another login")
	}
	var ofToken claims
	if err := idToken.Claims(&ofToken); err != nil {
		return nil, fmt.Errorf("read the ID token: %w", err)
	}
	isComplete := ofToken.find(p.config.NameClaim) != nil && ofToken.find(p.config.GroupsClaim) != nil
	if isComplete || endpoints.UserInfoEndpoint() == "" {
		return []claims{ofToken}, nil
	}
	ofUserInfo, err := readUserInfo(ctx, endpoints, tokens, idToken.Subject)
	if err != nil {
		return nil, fmt.Errorf("the ID token lacks %q or %q; read the user info: %w", p.config.NameClaim, p.config.GroupsClaim, err)
	}
	return []claims{ofToken, ofUserInfo}, nil
}

func readUserInfo(ctx context.Context, endpoints *oidc.Provider, tokens *oauth2.Token, subject string) (claims, error) {
	info, err := endpoints.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	if err != nil {
		return nil, err
	}
	if info.Subject != subject {
		return nil, errors.New("it describes a different user")
	}
	var found claims
	err = info.Claims(&found)
	return found, err
}
