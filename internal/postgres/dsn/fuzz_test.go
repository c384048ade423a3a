package dsn

import (
	"net/url"
	"strings"
	"testing"
)

// The search for unescaped passwords accepts every password that is escaped.
func FuzzEscapedPassword(f *testing.F) {
	f.Add("p@ss/w:rd?#% ü")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "\x00") {
			t.Skip("a Postgres password cannot contain NUL")
		}
		password := "x" + text // an empty password would be read from the environment
		address := url.URL{Scheme: "postgres", User: url.UserPassword("app", password), Host: "db:5432", Path: "app", RawQuery: "sslmode=disable"}
		config, err := Parse(address.String())
		if err != nil || config.ConnConfig.Password != password {
			t.Errorf("%s loses its password: %v", &address, err)
		}
	})
}
