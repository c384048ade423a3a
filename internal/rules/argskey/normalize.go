package argskey

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// normalize drops the empty fields of a value, and gives each number and time one spelling. It changes objects and lists in place.
func normalize(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, field := range v {
			v[name] = normalize(field)
			if isEmpty(v[name]) {
				delete(v, name)
			}
		}
	case []any:
		for i, item := range v {
			v[i] = normalize(item)
		}
	case json.Number:
		return json.Number(normalizeNumber(string(v)))
	case string:
		return normalizeTime(v)
	}
	return value
}

// isEmpty reports whether a normalized value is one that Go writes for a field that was left out.
func isEmpty(value any) bool {
	switch v := value.(type) {
	case map[string]any:
		return len(v) == 0
	case []any:
		return len(v) == 0
	case json.Number:
		return v == "0"
	case string:
		return v == "" || v == "0001-01-01T00:00:00Z"
	case bool:
		return !v
	}
	return true // null
}

// normalizeNumber spells a JSON number as Go and JavaScript print theirs, but keeps all its digits.
func normalizeNumber(text string) string {
	unsigned := strings.TrimPrefix(text, "-")
	sign := strings.TrimSuffix(text, unsigned)
	mantissa, exponentText, _ := strings.Cut(strings.ToLower(unsigned), "e")
	exponent, err := strconv.ParseInt(cmp.Or(exponentText, "0"), 10, 16)
	if err != nil { // far beyond any float
		return text
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	point := len(digits) - len(fraction) + int(exponent) // how many digits come before the decimal point
	digits = strings.TrimRight(digits, "0")
	switch {
	case digits == "":
		return "0"
	case point > 21 || point < -5:
		return fmt.Sprintf("%s%se%+d", sign, strings.TrimSuffix(digits[:1]+"."+digits[1:], "."), point-1)
	case point <= 0:
		return sign + "0." + strings.Repeat("0", -point) + digits
	case point < len(digits):
		return sign + digits[:point] + "." + digits[point:]
	}
	return sign + digits + strings.Repeat("0", point-len(digits))
}

// timePattern is stricter than time.Parse, which may accept other texts in another release of Go.
var timePattern = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?(Z|[+-]([01]\d|2[0-3]):[0-5]\d)$`)

// normalizeTime returns a time in UTC, and any other text as it is.
func normalizeTime(text string) string {
	if !timePattern.MatchString(text) {
		return text
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return text
	}
	return at.UTC().Format(time.RFC3339Nano)
}
