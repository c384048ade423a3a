package conformance

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"testing"
)

type object = map[string]any

func toJSON(value any) json.RawMessage {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return text
}

// fromJSON returns the value of a text, with its numbers as they are written. An empty text is null. A text that
// is not JSON gives an error as its value, which no pattern matches.
func fromJSON(text []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil && len(text) > 0 {
		return err
	}
	return value
}

// matches reports whether a value fits a pattern. An object may have more keys than its pattern, numbers count by their
// exact values, and a text that begins with ~ is a regular expression.
func matches(pattern, value any) bool {
	switch pattern := pattern.(type) {
	case object:
		fields, isObject := value.(object)
		for key, want := range pattern {
			if got, exists := fields[key]; !exists || !matches(want, got) {
				return false
			}
		}
		return isObject
	case []any:
		items, isList := value.([]any)
		return isList && slices.EqualFunc(pattern, items, matches)
	case json.Number:
		number, isNumber := value.(json.Number)
		return isNumber && exactValue(pattern) == exactValue(number)
	case string:
		text, isText := value.(string)
		if expression, isExpression := strings.CutPrefix(pattern, "~"); isExpression {
			return isText && regexp.MustCompile(expression).MatchString(text)
		}
	}
	return pattern == value
}

func exactValue(number json.Number) string {
	if value, ok := new(big.Rat).SetString(string(number)); ok {
		return value.String()
	}
	return string(number)
}

// compare returns an error if there is a pattern, and the value does not match it.
func compare(what string, pattern, value json.RawMessage) error {
	if len(pattern) == 0 || matches(fromJSON(pattern), fromJSON(value)) {
		return nil
	}
	return fmt.Errorf("%s: got %.3000s, want %.3000s", what, value, pattern)
}

func TestPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern, value string
		want           bool
	}{
		{`{"a":1}`, `{"a":1.0,"b":2}`, true},
		{`{"a":null}`, `{}`, false},
		{`{}`, `null`, false},
		{`[1]`, `[1,2]`, false},
		{`[]`, `null`, false},
		{`9007199254740993`, `9007199254740992`, false},
		{`1`, `"1"`, false},
		{`"~^a"`, `"ab"`, true},
		{`"a"`, `"ab"`, false},
		{`null`, ``, true},
		{`null`, `NaN`, false},
	} {
		if got := compare("value", []byte(c.pattern), []byte(c.value)) == nil; got != c.want {
			t.Errorf("%s matches %s: %v, want %v", c.value, c.pattern, got, c.want)
		}
	}
}
