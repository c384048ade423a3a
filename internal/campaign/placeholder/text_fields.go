package placeholder

import (
	"fmt"
	"slices"
	"strings"
)

// textFields has, for the kinds of the ready-made worker, the arguments in which any value is only text. In another
// argument, a value could choose a recipient, a file or a program.
var textFields = map[string][]string{
	"http": {"url", "json", "headers"},
	"smtp": {"subject", "text", "html"},
	"exec": {"stdin", "env"},
}

// CheckStaysText returns an error if the ready-made worker would take a placeholder's value for more than text. path is
// the placeholder's place in the arguments. It accepts every place for a kind of another worker.
func CheckStaysText(kind string, path []string, r *Ref) error {
	if !Ready(kind) || len(path) == 0 {
		return nil
	}
	isEscapedBody := kind == "http" && path[0] == "body" && r.URL
	if isEscapedBody || slices.Contains(textFields[kind], path[0]) {
		return nil
	}
	return fmt.Errorf("%s would not be treated as plain text in that field; move it to one of %s", r, strings.Join(textFields[kind], ", "))
}
