package workfile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// Mistake is something wrong at a place of a file. Lines and columns count from 1.
type Mistake struct {
	File         string
	Line, Column int
	Text         string
}

// String returns the text with its place in front.
func (m Mistake) String() string {
	return fmt.Sprintf("%s:%d:%d: %s", m.File, m.Line, m.Column, m.Text)
}

// Mistakes is the error of a file that cannot be run.
type Mistakes []Mistake

func (all Mistakes) Error() string {
	lines := make([]string, len(all))
	for i, m := range all {
		lines[i] = m.String()
	}
	return strings.Join(lines, "\n")
}

// reader reads the nodes of a YAML file, and collects its mistakes. Its methods take nil for a key that is
// not there, and then return the zero value.
type reader struct {
	path     string
	now      time.Time
	lines    []string
	file     *File
	uses     []use
	mistakes Mistakes
	visited  int

	// byJob is set if a job runs the file. allow then refuses the files that the job may not read, and forbidden is
	// its first refusal.
	byJob bool
	// isTrial is set if only samples are sent.
	isTrial   bool
	allow     func(path string) error
	forbidden error
}

// maxNodes bounds what aliases can make of a small file.
const maxNodes = 1_000_000

func (r *reader) fault(n *yaml.Node, format string, args ...any) {
	r.mistakes = append(r.mistakes, Mistake{r.path, n.Line, n.Column, fmt.Sprintf(format, args...)})
}

// warn notes something that does not stop the file.
func (r *reader) warn(n *yaml.Node, format string, args ...any) {
	r.file.Warnings = append(r.file.Warnings, Mistake{r.path, n.Line, n.Column, fmt.Sprintf(format, args...)})
}

func (r *reader) err() error {
	if len(r.mistakes) == 0 {
		return nil
	}
	slices.SortFunc(r.mistakes, func(a, b Mistake) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column), cmp.Compare(a.Text, b.Text))
	})
	return slices.Compact(r.mistakes)
}

// finite reports whether a node ends when its aliases are followed.
func (r *reader) finite(n *yaml.Node, depth int) bool {
	r.visited++
	if r.visited > maxNodes || depth > 100 {
		return false
	}
	return !slices.ContainsFunc(follow(n).Content, func(c *yaml.Node) bool { return !r.finite(c, depth+1) })
}

func follow(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// isNull reports whether nothing stands behind a key.
func isNull(n *yaml.Node) bool {
	return n == nil || n.Kind == yaml.ScalarNode && n.Style == 0 && n.Value == ""
}

type pair struct {
	name       string
	key, value *yaml.Node
}

// pairs returns the keys of a mapping in their order, and then those that << brings in.
func (r *reader) pairs(n *yaml.Node, what string) []pair {
	if isNull(n) {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		r.fault(n, `%s needs keys with values, such as "key: value" on indented lines`, what)
		return nil
	}
	var all, merged []pair
	seen := map[string]int{}
	for i := 0; i < len(n.Content); i += 2 {
		key, value := follow(n.Content[i]), follow(n.Content[i+1])
		first, _ := utf8.DecodeRuneInString(key.Value)
		switch {
		case key.Tag == "!!merge":
			for _, from := range items(value) {
				merged = append(merged, r.pairs(from, what)...)
			}
		case key.Kind != yaml.ScalarNode:
			r.fault(key, "a key of %s is not a string; if this is a value that begins with {, put it in quotes", what)
		case key.Style == 0 && unicode.IsSpace(first):
			r.fault(key, "the line is indented with no-break spaces; indent with plain spaces")
		case seen[key.Value] > 0:
			r.fault(key, "%s has the key %q twice; the first is on line %d", what, key.Value, seen[key.Value])
		default:
			seen[key.Value] = key.Line
			all = append(all, pair{key.Value, key, value})
		}
	}
	for _, p := range merged {
		if seen[p.name] == 0 {
			seen[p.name] = p.key.Line
			all = append(all, p)
		}
	}
	return all
}

// fields returns the values of a mapping that may have only these keys.
func (r *reader) fields(n *yaml.Node, what string, keys []string) map[string]*yaml.Node {
	found := map[string]*yaml.Node{}
	for _, p := range r.pairs(n, what) {
		if slices.Contains(keys, p.name) {
			found[p.name] = p.value
			r.warnIfEmpty(p)
		} else {
			r.fault(p.key, "%q is not a key of %s; %s", p.name, what, suggest(p.name, keys))
		}
	}
	return found
}

// suggest names the word that was probably meant, or all of them.
func suggest(typed string, words []string) string {
	letters := func(s string) []rune {
		return slices.Sorted(slices.Values([]rune(strings.ToLower(strings.ReplaceAll(s, "_", "-")))))
	}
	for _, word := range words {
		short, long := letters(typed), letters(word)
		if len(short) > len(long) {
			short, long = long, short
		}
		near := slices.Equal(short, long)
		for i := 0; i < len(long) && len(long) > 3; i++ {
			near = near || slices.Equal(short, slices.Delete(slices.Clone(long), i, i+1))
		}
		if near {
			return fmt.Sprintf("did you mean %q?", word)
		}
	}
	if len(words) == 0 {
		return "there are none"
	}
	return "the choices are " + strings.Join(words, ", ")
}

// items returns the values of a list. One value stands for a list of one.
func items(n *yaml.Node) []*yaml.Node {
	if isNull(n) {
		return nil
	} else if n.Kind != yaml.SequenceNode {
		return []*yaml.Node{n}
	}
	all := make([]*yaml.Node, len(n.Content))
	for i, item := range n.Content {
		all[i] = follow(item)
	}
	return all
}

// scalar returns a value as it was typed.
func (r *reader) scalar(n *yaml.Node, what string) string {
	switch {
	case n == nil:
		return ""
	case n.Kind != yaml.ScalarNode:
		r.fault(n, "%s needs one value; if it begins with [ or {, put it in quotes", what)
		return ""
	case n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!str":
		r.fault(n, "%s cannot have the tag %s; if that is part of the text, put it in quotes", what, n.Tag)
		return ""
	}
	return n.Value
}

// needed is scalar for a value that must not be empty. It reports whether there is one.
func (r *reader) needed(n *yaml.Node, what string) (string, bool) {
	before := len(r.mistakes)
	s := r.scalar(n, what)
	if n != nil && s == "" && len(r.mistakes) == before {
		r.fault(n, "%s is empty", what)
	}
	return s, s != ""
}

// name is needed for a value of at most 200 bytes.
func (r *reader) name(n *yaml.Node, what string) string {
	s, _ := r.needed(n, what)
	if len(s) > bounds.Text {
		r.fault(n, "%s has %d bytes; the limit is %d", what, len(s), bounds.Text)
	}
	return s
}

// checkNoZeroByte refuses a value that an engine cannot store. In double quotes, YAML reads \0 as such a byte.
func (r *reader) checkNoZeroByte(n *yaml.Node, what, value string) {
	if strings.ContainsRune(value, 0) {
		r.fault(n, `%s: %q contains a zero byte; inside double quotes, \ is special, so use single quotes`, what, value)
	}
}

func (r *reader) number(n *yaml.Node, what string, least, most int) int32 {
	s, ok := r.needed(n, what)
	if !ok {
		return 0
	}
	v, err := strconv.ParseInt(s, 10, 32)
	if err != nil || int(v) < least || int(v) > most {
		r.fault(n, "%s: %q is not a whole number from %d to %d", what, s, least, most)
		return 0
	}
	return int32(v)
}

func (r *reader) choice(n *yaml.Node, what string, choices ...string) string {
	s, ok := r.needed(n, what)
	if ok && !slices.Contains(choices, s) {
		r.fault(n, "%s: %q is not one of %s", what, s, strings.Join(choices, ", "))
		return ""
	}
	return s
}

func (r *reader) boolean(n *yaml.Node, what string) bool {
	s, ok := r.needed(n, what)
	s = strings.ToLower(s)
	switch {
	case s == "true" || s == "yes":
		return true
	case ok && s != "false" && s != "no":
		r.fault(n, "%s: %q is not true or false", what, n.Value)
	}
	return false
}

func (r *reader) duration(n *yaml.Node, what string) *durationpb.Duration {
	s, ok := r.needed(n, what)
	if !ok {
		return nil
	}
	switch d, err := when.Duration(s); {
	case err != nil:
		r.fault(n, "%s: %v", what, err)
	case d == 0 || d > bounds.Duration:
		r.fault(n, "%s: %q must be longer than 0 and at most ten years", what, s)
	default:
		return durationpb.New(d)
	}
	return nil
}
