package engines

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
)

// home is a user's directory with a file of engines.
func home(t *testing.T, text string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "heddle")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"engines.yaml": text, "prod.token": "of prod\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Dir(dir)
}

const two = `
prod: {url: "https://a.example.com, https://b.example.com", token-file: prod.token, tls-ca: /etc/ca.pem}
test:
  url: http://test:7400
`

func TestFind(t *testing.T) {
	dir := home(t, two)
	for name, c := range map[string]struct {
		flags Flags
		env   map[string]string
		want  Engine
	}{
		"nothing":            {want: Engine{Target: dial.Target{Addrs: []string{Default}}}},
		"an address":         {env: map[string]string{"HEDDLE_ENGINE": "http://x:1", "HEDDLE_TOKEN": "t", "HEDDLE_TLS_CA": "ca"}, want: Engine{Target: dial.Target{Addrs: []string{"http://x:1"}, Token: "t", CA: "ca"}}},
		"the flag wins":      {Flags{Engine: "test"}, map[string]string{"HEDDLE_ENGINE": "prod"}, Engine{Name: "test", Target: dial.Target{Addrs: []string{"http://test:7400"}}}},
		"its own token":      {Flags{Engine: "prod"}, map[string]string{"HEDDLE_TOKEN": "t", "HEDDLE_TLS_CA": "ca"}, Engine{Name: "prod", Target: dial.Target{Addrs: []string{"https://a.example.com", "https://b.example.com"}, Token: "of prod", CA: "/etc/ca.pem"}}},
		"a token by hand":    {Flags{Engine: "prod", Token: "t"}, nil, Engine{Name: "prod", Target: dial.Target{Addrs: []string{"https://a.example.com", "https://b.example.com"}, Token: "t", CA: "/etc/ca.pem"}}},
		"no token elsewhere": {Flags{Engine: "test"}, map[string]string{"HEDDLE_TOKEN": "t"}, Engine{Name: "test", Target: dial.Target{Addrs: []string{"http://test:7400"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := Find(c.flags, func(name string) string {
				if name == "XDG_CONFIG_HOME" {
					return dir
				}
				return c.env[name]
			})
			if err != nil || got.Name != c.want.Name || !slices.Equal(got.Addrs, c.want.Addrs) || got.Token != c.want.Token || got.CA != c.want.CA {
				t.Errorf("%+v, %v; want %+v", got, err, c.want)
			}
		})
	}
}

func TestFaults(t *testing.T) {
	for _, c := range []struct{ file, engine, says string }{
		{two, "stage", "engines.yaml, which has prod, test"},
		{"", "stage", "which defines no engines"},
		{two, "test:7400", `engine "test:7400": write an address as a URL, such as http://test:7400`},
		{two, "ftp://test", `"ftp://test" is not a URL such as http://localhost:7400`},
		{"prod: {adress: x}", "prod", "field adress not found"},
		{"prod: {token-file: x}", "prod", "x: no such file"},
		{"prod: {}", "prod", `url of prod: "" is not a URL`},
		{"- x", "prod", "an entry looks like prod: {url: https://heddle.example.com, token-file: prod.token}"},
	} {
		dir := home(t, c.file)
		_, err := Find(Flags{Engine: c.engine}, func(name string) string { return map[string]string{"XDG_CONFIG_HOME": dir}[name] })
		if err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s in %q: %v", c.engine, c.file, err)
		}
	}
}
