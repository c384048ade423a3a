package layout

import (
	"slices"
	"strings"

	"github.com/heddle-io/heddle/dag"
)

const (
	// maxDistinctNames is how many different names the jobs of a class may have, for each name to get a card.
	// A few names, such as "build" and "test", stand for different tasks. Many names, such as addresses,
	// only say what each copy of one task is about.
	maxDistinctNames = 12
	// maxGroupsUnjoined is the number of groups up to which joinByNames changes nothing.
	maxGroupsUnjoined = 100
)

// splitByNames splits the classes whose jobs have a few different names, and reports whether there were any.
// Names that differ only in their numbers, such as "part 1" and "part 27", count as one. So do all email addresses.
func splitByNames(s Structure, classes []int32) bool {
	return splitByHash(s, classes, func(id dag.ID) uint64 {
		if isEmailAddress(s.Name(id)) {
			return 0
		}
		return hashWithoutNumbers(s.Name(id))
	})
}

// isEmailAddress reports whether a name looks like "ada@example.org", unlike "deploy@prod" or "react@19.1".
func isEmailAddress(name string) bool {
	_, domain, _ := strings.Cut(name, "@")
	return strings.Contains(domain, ".") && !isDigit(domain[len(domain)-1])
}

// splitByFirstWords splits a class if the first word in which its names differ has only a few values,
// however many names there are. It separates "stg_stripe__refunds" from "stg_shop__orders".
// It leaves jobs without edges alone, since the names of a batch's plain members are data.
func splitByFirstWords(s Structure, out, in *adjacency, classes []int32) bool {
	shared := make([]sharedWords, slices.Max(classes)+1)
	for id := int32(1); int(id) < len(classes); id++ {
		if hasEdges(out, in, id) {
			shared[classes[id]].add(s.Name(dag.ID(id)))
		}
	}
	return splitByHash(s, classes, func(id dag.ID) uint64 {
		if !hasEdges(out, in, int32(id)) {
			return 0
		}
		name := s.Name(id)
		if strings.Contains(name, "@") { // an email address
			return 0
		}
		rest := strings.TrimLeft(name[len(shared[classes[id]].words):], wordSeparators)
		return hashWithoutNumbers(firstWords(rest, 1))
	})
}

// splitByHash splits the classes whose jobs have 2 to maxDistinctNames different hashes, and reports whether there were any.
func splitByHash(s Structure, classes []int32, hashOf func(dag.ID) uint64) (split bool) {
	namesOfClass := make([][]uint64, slices.Max(classes)+1)
	for id := 1; id < len(classes); id++ {
		names := &namesOfClass[classes[id]]
		if s.IsBatch(dag.ID(id)) || len(*names) > maxDistinctNames {
			continue
		}
		if name := hashOf(dag.ID(id)); !slices.Contains(*names, name) {
			*names = append(*names, name)
		}
	}
	// The first name keeps the class. The others get new classes, which count up from firstNewClass.
	firstNewClass := make([]int32, len(namesOfClass))
	nextClass := int32(len(namesOfClass))
	for class, names := range namesOfClass {
		if len(names) > 1 && len(names) <= maxDistinctNames {
			firstNewClass[class] = nextClass
			nextClass += int32(len(names)) - 1
			split = true
		}
	}
	if !split {
		return false
	}
	for id := 1; id < len(classes); id++ {
		class := classes[id]
		if firstNewClass[class] == 0 {
			continue
		}
		if i := slices.Index(namesOfClass[class], hashOf(dag.ID(id))); i > 0 {
			classes[id] = firstNewClass[class] + int32(i) - 1
		}
	}
	return true
}

// joinByNames joins the classes with the same name, kind, batch and rank, if a graph has very many classes.
// They are likely the same task for different inputs, even if their neighbours differ.
//
// It does nothing if names recur in many ranks, as with "task 1" to "task 900". Such names do not
// stand for tasks, and the edges say more.
func joinByNames(s Structure, classes []int32, r *ranks) {
	type task struct {
		batch      dag.ID
		kind, rank int32
		name       uint64
	}
	classOfTask := make(map[task]int32)
	names := make(map[uint64]bool)
	joinedClass := make([]int32, slices.Max(classes)+1) // 0 until the first node of the class has come
	numClasses := 0
	for id := int32(1); int(id) < len(classes); id++ {
		node, class := dag.ID(id), classes[id]
		if joinedClass[class] != 0 {
			continue
		}
		joinedClass[class] = class
		numClasses++
		name := hashWithoutNumbers(s.Name(node))
		if s.IsBatch(node) || name == 0 {
			continue
		}
		names[name] = true
		t := task{batch: s.Batch(node), kind: s.Kind(node), rank: r.start[id], name: name}
		if first, known := classOfTask[t]; known {
			joinedClass[class] = first
		} else {
			classOfTask[t] = class
		}
	}
	namesRecur := len(classOfTask) >= 2*len(names)
	if numClasses <= maxGroupsUnjoined || namesRecur {
		return
	}
	for id := 1; id < len(classes); id++ {
		classes[id] = joinedClass[classes[id]]
	}
}

// hashWithoutNumbers returns a hash of a name in which each run of digits counts as "0". It is 0 for an empty name.
func hashWithoutNumbers(name string) uint64 {
	const fnvPrime = 0x100000001b3
	hash := uint64(0)
	for i := 0; i < len(name); i++ {
		c := name[i]
		if isDigit(c) {
			if i > 0 && isDigit(name[i-1]) {
				continue
			}
			c = '0'
		}
		hash = hash*fnvPrime + uint64(c) + 1
	}
	return hash
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// maxNumbersInName is how many numbers of a name are compared: one for each bit of commonName.varyingNumbers.
const maxNumbersInName = 64

// commonName finds what the names of a card's nodes have in common.
type commonName struct {
	first     string // the first name that was added
	firstHash uint64 // its hashWithoutNumbers
	unrelated bool   // the names differ in more than numbers, or one is empty
	// Bit i of varyingNumbers is set if the i-th number is not the same in all names.
	varyingNumbers uint64
}

func (c *commonName) add(name string) {
	switch {
	case c.unrelated:
	case c.first == "":
		c.first = name
		c.firstHash = hashWithoutNumbers(name)
		c.unrelated = name == ""
	case hashWithoutNumbers(name) != c.firstHash:
		c.unrelated = true
	default:
		c.compareNumbers(name)
	}
}

// compareNumbers notes in which numbers a name differs from the first one.
func (c *commonName) compareNumbers(name string) {
	first := c.first
	for i := range maxNumbersInName {
		var inFirst, inName string
		inFirst, first = cutNumber(first)
		if inFirst == "" {
			return
		}
		inName, name = cutNumber(name)
		if inFirst != inName {
			c.varyingNumbers |= 1 << i
		}
	}
}

// cutNumber returns the first run of digits in a text, and what follows it. Both are empty if there is none.
func cutNumber(text string) (digits, rest string) {
	from := strings.IndexFunc(text, func(r rune) bool { return r < 0x80 && isDigit(byte(r)) })
	if from < 0 {
		return "", ""
	}
	to := from
	for to < len(text) && isDigit(text[to]) {
		to++
	}
	return text[from:to], text[to:]
}

// text returns the common name, or "" if there is none. Numbers that vary become "…", or are left
// out if they come last: "part 1 of 9" and "part 2 of 9" give "part … of 9", "part 1" and "part 2" give "part".
func (c *commonName) text() string {
	if c.unrelated {
		return ""
	}
	var b strings.Builder
	rest := c.first
	for i := range maxNumbersInName {
		digits, after := cutNumber(rest)
		if digits == "" {
			break
		}
		b.WriteString(rest[:len(rest)-len(after)-len(digits)])
		if c.varyingNumbers&(1<<i) != 0 {
			digits = "…"
		}
		b.WriteString(digits)
		rest = after
	}
	text := b.String() + rest
	const separators = " .,:;#/()[]_-"
	if short := strings.TrimRight(text, separators); strings.HasSuffix(short, "…") {
		short = strings.TrimRight(short, "…"+separators)
		if short != "" {
			return short
		}
	}
	return text
}
