package workfile

import (
	"encoding/json"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The parser refuses three things that YAML 1.2 allows: its own version, and JSON's escapes for a slash and for a character
// beyond U+FFFF. A backslash only escapes inside double quotes, and only the parser knows where those are. So such
// backslashes pass the parser as maskedBackslash, which keeps all lines and columns.
const (
	maskedBackslash = "\uFDD0" // Unicode reserves it for use inside programs
	jsonOnlyEscape  = `\\/|\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}`
)

var (
	versionDirective = regexp.MustCompile(`\A((?:[ \t]*(?:[#%].*)?\n)*%YAML[ \t]+1\.)2\b`)
	escapeToMask     = regexp.MustCompile(`\\\\|` + jsonOnlyEscape)
	maskedEscape     = regexp.MustCompile(strings.ReplaceAll(jsonOnlyEscape, `\\`, maskedBackslash))
)

// maskYAML12 returns a text that the parser accepts. Its documents need unmaskYAML12.
func maskYAML12(text string) string {
	text = versionDirective.ReplaceAllString(text, "${1}1")
	return escapeToMask.ReplaceAllStringFunc(text, func(escape string) string {
		if escape == `\\` {
			return escape
		}
		return strings.ReplaceAll(escape, `\`, maskedBackslash)
	})
}

// unmaskYAML12 gives a node, and all below it, the values that the original text means.
func unmaskYAML12(n *yaml.Node) {
	n.Value = maskedEscape.ReplaceAllStringFunc(n.Value, func(masked string) string {
		text := strings.ReplaceAll(masked, maskedBackslash, `\`)
		if n.Style&yaml.DoubleQuotedStyle != 0 {
			_ = json.Unmarshal([]byte(`"`+text+`"`), &text) // the pattern matches only valid escapes
		}
		return text
	})
	for _, child := range n.Content {
		unmaskYAML12(child)
	}
}
