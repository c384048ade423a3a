package workfile

import "testing"

func TestYAML12(t *testing.T) {
	for text, want := range map[string]string{
		"%YAML 1.2\n---\na: b":            "b",
		"# ours\n\n%YAML 1.2\n---\na: b":  "b",
		"a: |\n  %YAML 1.2\n":             "%YAML 1.2\n",
		`{"a":"https:\/\/example.com\/"}`: "https://example.com/",
		"{\n\t\"a\": \"b\"\n}":            "b",
		`a: "\ud83c\udf81\uD83C\uDF81"`:   "🎁🎁",
		`a: "\"\\\b\f\n\r\t\u00e9"`:       "\"\\\b\f\n\r\té",
		`a: "\\/ \\\/"`:                   `\/ \/`,
		`a: !file "x\/y"`:                 "x/y",
		`a: 's/\//\ud83c\udf81/'`:         `s/\//\ud83c\udf81/`,
		`a: say "\/"`:                     `say "\/"`,
		"a: |\n  \"\\/\"\n":               "\"\\/\"\n",
	} {
		r := &reader{}
		root := r.parse(text)
		if root == nil {
			t.Errorf("%s: %v", text, r.mistakes)
		} else if got := root.Content[1].Value; got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
