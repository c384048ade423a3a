package dsn

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
)

// A password that was not escaped is read right or refused. No part of it ends up in what errors and logs show.
func TestPasswordsWithoutEscapes(t *testing.T) {
	const odd = "@/%#?:&= ,[]$"
	for _, first := range odd {
		for _, second := range odd {
			for _, start := range []string{"hush1", "54321"} {
				password := fmt.Sprintf("%s%chush2%chush3", start, first, second)
				config, err := Parse("postgres://heddle:" + password + "@db.example:5432/shop?sslmode=disable")
				switch {
				case err == nil && (config.ConnConfig.Password != password || config.ConnConfig.Host != "db.example"):
					c := config.ConnConfig
					t.Errorf("%q: the host is %q, the database %q, and the settings are %v", password, c.Host, c.Database, c.RuntimeParams)
				case err != nil && (strings.Contains(err.Error(), "hush") || !strings.Contains(err.Error(), "%40")):
					t.Errorf("%q: %v", password, err)
				}
				escaped := "postgres://" + url.UserPassword("heddle", password).String() + "@db.example/shop"
				if config, err := Parse(escaped); err != nil || config.ConnConfig.Password != password {
					t.Errorf("%s: %v", escaped, err)
				}
			}
		}
	}
}

func TestAddressesThatAreRight(t *testing.T) {
	for address, want := range map[string]string{
		"postgres://u:p@db/shop\r\n":                        "u p db shop",
		"postgres://u:p@db:5432/my@shop":                    "u p db my@shop",
		"postgres://db/shop?user=me@azure&password=p%40":    "me@azure p@ db shop",
		"postgres://u:p@/shop?host=/cloudsql/a@b:c":         "u p /cloudsql/a@b:c shop",
		"postgres://u:p@db/shop?application_name=me@laptop": "u p db shop",
		"host=db user=u password=p@/% dbname=shop\n":        "u p@/% db shop",
	} {
		config, err := Parse(address)
		if err != nil {
			t.Errorf("%q: %v", address, err)
		} else if c := config.ConnConfig; strings.Join([]string{c.User, c.Password, c.Host, c.Database}, " ") != want {
			t.Errorf("%q: %s %s %s %s", address, c.User, c.Password, c.Host, c.Database)
		}
	}
	if _, err := Parse("postgres://u:p@db/shop?sslmode=never"); err == nil || !strings.Contains(err.Error(), "sslmode") {
		t.Errorf("another mistake: %v", err)
	}
}
