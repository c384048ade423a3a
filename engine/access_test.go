package engine

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAccessConfig(t *testing.T) {
	for says, change := range map[string]func(*Config){
		"Prefix:":       func(c *Config) { c.Prefix = "admin" },
		"AllowOrigins:": func(c *Config) { c.AllowOrigins = []string{"https://shop.example.com/"} },
		"Anonymous:":    func(c *Config) { c.Anonymous = RoleWorker },
		"Tokens:": func(c *Config) {
			c.Tokens, c.Authorize = "x", func(*http.Request) (string, Role, error) { return "", 0, nil }
		},
		"16 bytes":       func(c *Config) { c.ClusterSecret = "short" },
		"ClusterSecret:": func(c *Config) { c.Peers, c.Tokens = []string{"127.0.0.1:1"}, "x" },
		"could impersonate a node": func(c *Config) {
			c.Peers, c.Listen, c.AllowPlaintext = []string{"10.0.0.1:1"}, "10.0.0.2:1", true
		},
		"Demo:": func(c *Config) { c.Demo = []byte("{") },
	} {
		c := DefaultConfig()
		c.Postgres, c.DataDir, c.Listen = "postgres://127.0.0.1/db", "x", "127.0.0.1:0"
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q is not said: %v", says, err)
		}
	}
	c := testConfig(t, "postgres://127.0.0.1/db")
	c.Tokens = filepath.Join(t.TempDir(), "none")
	if _, err := New(c); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no token file: %v", err)
	}
}
