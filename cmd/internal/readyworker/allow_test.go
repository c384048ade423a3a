package readyworker

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

func flags(t *testing.T, args ...string) config {
	t.Helper()
	c, err := parse(append(args, "--allow-exec", "env=/usr/bin/env"), none, io.Discard, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestVariablesOfAJob(t *testing.T) {
	for _, c := range []struct {
		flags            []string
		allowed, refused string
	}{
		{nil, "REGION OUTPUT_PATH NODE_ENV TZ LANG PYTHONUNBUFFERED GIT_AUTHOR_NAME",
			"PATH Path HOME LD_PRELOAD LD_AUDIT DYLD_INSERT_LIBRARIES GCONV_PATH BASH_ENV BASH_FUNC_date%% ENV PS4 SHELLOPTS ZDOTDIR PYTHONPATH " +
				"PERL5OPT RUBYOPT NODE_OPTIONS npm_config_script_shell _JAVA_OPTIONS GIT_SSH_COMMAND GIT_CONFIG_COUNT SSH_ASKPASS ComSpec PATHEXT"},
		{[]string{"--allow-env", "REGION, PYTHONPATH", "--allow-env", "BACKUP_*,LD_*"}, "REGION PYTHONPATH BACKUP_TO", "TZ REGIONS region PATH LD_PRELOAD"},
		{[]string{"--allow-env", "*,PATH"}, "REGION PATH", "BASH_ENV"},
		{[]string{"--allow-env", ""}, "", "REGION"},
	} {
		cfg := flags(t, c.flags...)
		for _, name := range strings.Fields(c.allowed) {
			out, err := cfg.exec(t.Context(), command{Program: "env", Env: map[string]string{name: "x"}})
			if err != nil || !strings.Contains(out.Stdout, name+"=x\n") {
				t.Errorf("%q, %s: %q, %v", c.flags, name, out.Stdout, err)
			}
		}
		for _, name := range strings.Fields(c.refused) {
			out, err := cfg.exec(t.Context(), command{Program: "env", Env: map[string]string{name: "x"}})
			if !heddle.IsNoRetry(err) || !strings.HasPrefix(err.Error(), "env: "+name+" ") || !strings.Contains(err.Error(), "--allow-env") || out.Stdout != "" {
				t.Errorf("%q, %s: %q, %v", c.flags, name, out.Stdout, err)
			}
		}
	}
}

// A worker that has none of the variables that it passes on keeps its others to itself.
func TestEmptyEnvironmentStaysEmpty(t *testing.T) {
	t.Setenv("HEDDLE_TOKEN", "secret")
	for _, name := range []string{"PATH", "HOME", "LANG"} {
		t.Setenv(name, "")
		os.Unsetenv(name)
	}
	if out, err := flags(t).exec(t.Context(), command{Program: "env"}); err != nil || out.Stdout != "" {
		t.Errorf("the program got %d bytes of variables, %v", len(out.Stdout), err)
	}
}

func TestOnlyAllowedHostsAreCalled(t *testing.T) {
	var strayed atomic.Int64
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { strayed.Add(1) }))
	defer other.Close()
	mux := http.NewServeMux()
	mux.HandleFunc("/here", echo)
	mux.Handle("/moved", http.RedirectHandler("/here", http.StatusFound))
	mux.Handle("/away", http.RedirectHandler(other.URL, http.StatusFound))
	srv := httptest.NewServer(mux)
	defer srv.Close()
	allowed := flags(t, "--allow-http", srv.Listener.Addr().String()).hosts
	if res, err := (config{hosts: allowed}).call(t.Context(), request{URL: srv.URL + "/moved"}); err != nil || res.Status != http.StatusOK {
		t.Errorf("%+v, %v", res, err)
	}
	for _, r := range []request{
		{URL: other.URL},
		{URL: srv.URL + "/away"},
		{URL: srv.URL + "/here", Headers: map[string]string{"host": other.Listener.Addr().String()}},
		{URL: other.URL, Headers: map[string]string{"Host": srv.Listener.Addr().String()}},
	} {
		if _, err := (config{hosts: allowed}).call(t.Context(), r); !heddle.IsNoRetry(err) || !strings.Contains(err.Error(), other.Listener.Addr().String()+`" is not allowed`) {
			t.Errorf("%+v: %v", r, err)
		}
	}
	if _, err := flags(t, "--allow-http", "").call(t.Context(), request{URL: other.URL}); !heddle.IsNoRetry(err) {
		t.Errorf("with an empty list: %v", err)
	}
	if strayed.Load() != 0 {
		t.Errorf("the other server got %d calls", strayed.Load())
	}
}

// These requests are only checked, and never sent.
func TestSpellingsOfHosts(t *testing.T) {
	allowed := flags(t, "--allow-http", "API.example.test,*.shop.test:443,bücher.test", "--allow-http", "::1,127.0.0.1:81").hosts
	for url, want := range map[string]bool{
		"http://api.example.test": true, "https://Api.Example.Test.:8443/": true, "https://a.b.shop.test": true, "http://xn--bcher-kva.test": true,
		"http://BÜCHER.test": true, "http://[0::1]:9/": true, "http://127.0.0.1:81": true,
		"http://a.shop.test": false, "https://shop.test": false, "https://myshop.test": false, "http://x.api.example.test": false,
		"http://api.example.test.other.test": false, "http://api.example.test@other.test": false, "http://127.0.0.1": false, "https://[::1%25.shop.test]": false,
	} {
		req, err := request{URL: url}.build()
		if err != nil {
			t.Fatal(err)
		}
		if err := allowed.check(req); (err == nil) != want {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestWrongLists(t *testing.T) {
	for _, item := range []string{"https://a.test", "a.test/path", "10.0.0.0/8", "*", "a.*.test", ".a.test", "a.test:0", "a.test:", "ada@a.test", "*.127.0.0.1"} {
		if err := new(hosts).allow(item); err == nil || !strings.Contains(err.Error(), "is not a host such as") {
			t.Errorf("%s: %v", item, err)
		}
	}
	for _, item := range []string{"A=b", "*_URL", "A B"} {
		if err := new(variables).allow(item); err == nil {
			t.Errorf("%s is taken for a name", item)
		}
	}
}
