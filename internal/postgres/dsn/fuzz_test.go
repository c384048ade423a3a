package dsn

import (
	"net/url"
	"strings"
	"testing"
)

// The search for unescaped passwords accepts every password that is escaped.
func FuzzEscapedPassword(f *testing.F) {
	f.Add("p@ss/w:rd?#% ü")
	f.Add("\x00")
	f.Fuzz(func(t *testing.T, text string) {
		password := "x" + text // an empty password would be read from the environment
		address := url.URL{Scheme: "postgres", User: url.UserPassword("app", password), Host: "db:5432", Path: "app", RawQuery: "sslmode=disable"}
		config, err := Parse(address.String())
		if strings.Contains(password, "\x00") { // NUL ends a string in the Postgres protocol
			if err == nil {
				t.Errorf("%s is accepted, although its password contains NUL", &address)
			}
			return
		}
		if err != nil || config.ConnConfig.Password != password {
			t.Errorf("%s loses its password: %v", &address, err)
		}
	})
}
