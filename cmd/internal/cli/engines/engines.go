// Package engines knows which engine a command means: one at an address, or one that has a name
// in the user's file of engines.
package engines

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
)

// Default is the address of an engine on the same machine.
const Default = "http://127.0.0.1:7400"

// Flags are those of the command line. What is empty was not given.
type Flags struct{ Engine, Token, CA, Cert, Key, CodecKeys string }

// Engine is the one that a command means.
type Engine struct {
	Name string // in the file; empty if an address was given
	// CodecKeys is the file with the keys for its payloads, or empty.
	CodecKeys string
	dial.Target
}

// entry is an engine in the file. Relative files are looked for beside it.
type entry struct {
	URL       string `yaml:"url"`
	TokenFile string `yaml:"token-file"`
	CA        string `yaml:"tls-ca"`
	Cert      string `yaml:"tls-cert"`
	Key       string `yaml:"tls-key"`
	CodecKeys string `yaml:"codec-keys"`
}

// Find returns the engine that the flags name, or else HEDDLE_ENGINE. The other variables are for
// engines that are given as addresses: a token must not reach an engine that has its own.
// Without a token, the login that was saved for the engine is used.
func Find(f Flags, env func(string) string) (Engine, error) {
	given := cmp.Or(f.Engine, env("HEDDLE_ENGINE"), Default)
	if strings.Contains(given, "://") {
		e := Engine{CodecKeys: cmp.Or(f.CodecKeys, env("HEDDLE_CODEC_KEYS")), Target: dial.Target{
			Token: cmp.Or(f.Token, env("HEDDLE_TOKEN")),
			CA:    cmp.Or(f.CA, env("HEDDLE_TLS_CA")), Cert: cmp.Or(f.Cert, env("HEDDLE_TLS_CERT")), Key: cmp.Or(f.Key, env("HEDDLE_TLS_KEY")),
		}}
		if err := e.addresses(given); err != nil {
			return e, err
		}
		e.useLogin(env)
		return e, nil
	}
	path := file(env)
	all, err := read(path)
	if err != nil {
		return Engine{}, err
	}
	named, ok := all[given]
	if !ok {
		return Engine{}, unknown(given, path, all)
	}
	beside := func(name string) string {
		if name == "" || filepath.IsAbs(name) {
			return name
		}
		return filepath.Join(filepath.Dir(path), name)
	}
	e := Engine{Name: given, CodecKeys: cmp.Or(f.CodecKeys, beside(named.CodecKeys), env("HEDDLE_CODEC_KEYS")), Target: dial.Target{
		Token: f.Token, CA: cmp.Or(f.CA, beside(named.CA)), Cert: cmp.Or(f.Cert, beside(named.Cert)), Key: cmp.Or(f.Key, beside(named.Key)),
	}}
	if e.Token == "" && named.TokenFile != "" {
		token, err := os.ReadFile(beside(named.TokenFile))
		if err != nil {
			return e, fmt.Errorf("%s: token-file of %s: %w", path, given, err)
		}
		e.Token = strings.TrimSpace(string(token))
	}
	if err := e.addresses(named.URL); err != nil {
		return e, fmt.Errorf("%s: url of %s: %w", path, given, err)
	}
	e.useLogin(env)
	return e, nil
}

// IsName reports whether a text is meant as the name of an engine, and not as an address.
func IsName(text string) bool { return text != "" && !strings.ContainsAny(text, ":/,") }

// Named is Find for programs whose flags have already been filled from their variables. It leaves out those values.
func Named(f Flags, env func(string) string) (Engine, error) {
	for variable, value := range map[string]*string{"HEDDLE_TOKEN": &f.Token, "HEDDLE_TLS_CA": &f.CA, "HEDDLE_TLS_CERT": &f.Cert, "HEDDLE_TLS_KEY": &f.Key, "HEDDLE_CODEC_KEYS": &f.CodecKeys} {
		if *value == env(variable) {
			*value = ""
		}
	}
	return Find(f, env)
}

// Names lists the engines in the file, as far as it can be read.
func Names(env func(string) string) []string {
	all, _ := read(file(env)) // a completion has nobody to tell
	return slices.Sorted(maps.Keys(all))
}

// addresses reads a list of URLs.
func (e *Engine) addresses(list string) error {
	for addr := range strings.SplitSeq(list, ",") {
		addr = strings.TrimSpace(addr)
		if err := dial.CheckAddr(addr); err != nil {
			return err
		}
		e.Addrs = append(e.Addrs, addr)
	}
	return nil
}

func file(env func(string) string) string {
	return filepath.Join(cmp.Or(env("XDG_CONFIG_HOME"), filepath.Join(cmp.Or(env("HOME"), env("USERPROFILE")), ".config")), "heddle", "engines.yaml")
}

func read(path string) (map[string]entry, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var all map[string]entry
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(&all); err != nil && len(bytes.TrimSpace(text)) > 0 {
		return nil, fmt.Errorf("%s: %w; an entry looks like prod: {url: https://heddle.example.com, token-file: prod.token}", path, err)
	}
	return all, nil
}

func unknown(given, path string, all map[string]entry) error {
	if strings.ContainsAny(given, ":.") {
		return fmt.Errorf("engine %q: write an address as a URL, such as http://%s", given, strings.TrimLeft(given, ":/"))
	}
	if len(all) == 0 {
		return fmt.Errorf("engine %q is neither a URL such as %s nor a name in %s, which defines no engines", given, Default, path)
	}
	return fmt.Errorf("engine %q is not in %s, which has %s", given, path, strings.Join(slices.Sorted(maps.Keys(all)), ", "))
}
