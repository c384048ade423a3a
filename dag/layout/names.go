package layout

import (
	"slices"
	"strings"

	"github.com/heddle-io/heddle/dag"
)

// fewNames is the number of different names up to which the jobs of a class are
// steps of their own, and get a card for each name. More names than that say what
// each copy of one step is about.
const fewNames = 12

// namings bounds how often classes are split by names: each time may tell others
// apart.
const namings = 3

// tellNames splits classes whose jobs have few different names, and reports
// whether there were any. Numbers in names make no difference: "part 1" and
// "part 27" are copies.
func tellNames(s Structure, classes []int32) (split bool) {
	names := make([][]uint64, slices.Max(classes)+1)
	for id := 1; id < len(classes); id++ {
		known := &names[classes[id]]
		if s.IsBatch(dag.ID(id)) || len(*known) > fewNames {
			continue
		}
		if n := shape(s.Name(dag.ID(id))); !slices.Contains(*known, n) {
			*known = append(*known, n)
		}
	}
	next := int32(len(names))
	others := make([]int32, len(names)) // the class of a class's second name; its first one keeps the class
	for class, known := range names {
		if len(known) > 1 && len(known) <= fewNames {
			others[class] = next
			next += int32(len(known)) - 1
			split = true
		}
	}
	if !split {
		return false
	}
	for id := 1; id < len(classes); id++ {
		class := classes[id]
		if others[class] == 0 {
			continue
		}
		if i := slices.Index(names[class], shape(s.Name(dag.ID(id)))); i > 0 {
			classes[id] = others[class] + int32(i) - 1
		}
	}
	return true
}

// roomy is the number of groups up to which a graph is drawn as it is.
const roomy = 100

// joinSteps puts the copies of a step into one class where a graph has very many,
// although what stands around them differs: with the same name, kind, batch and
// rank they are the same step for another sample. A name that comes in many ranks
// names no step: of "task 1" to "task 900" the edges say more.
func joinSteps(s Structure, classes []int32, r *ranks) {
	type step struct {
		batch        dag.ID
		kind, before int32
		name         uint64
	}
	steps, names := make(map[step]int32), make(map[uint64]bool)
	joined := make([]int32, slices.Max(classes)+1) // 0: the class has not come yet
	groups, left := 0, 0
	for id := int32(1); int(id) < len(classes); id++ {
		class := classes[id]
		if joined[class] != 0 {
			continue
		}
		joined[class] = class
		groups++
		left++
		name := shape(s.Name(dag.ID(id)))
		if s.IsBatch(dag.ID(id)) || name == 0 {
			continue
		}
		names[name] = true
		k := step{s.Batch(dag.ID(id)), s.Kind(dag.ID(id)), r.before[id], name}
		if first, known := steps[k]; known {
			joined[class] = first
			left--
		} else {
			steps[k] = class
		}
	}
	if groups <= roomy || len(steps) >= 2*len(names) {
		return
	}
	for id := range classes[1:] {
		classes[id+1] = joined[classes[id+1]]
	}
}

// shape is a number for a name without its numbers; 0: there is no name.
func shape(name string) uint64 {
	h := uint64(0)
	for i := 0; i < len(name); i++ {
		c := name[i]
		if isDigit(c) {
			if i > 0 && isDigit(name[i-1]) {
				continue
			}
			c = '0'
		}
		h = h*0x100000001b3 + uint64(c) + 1
	}
	return h
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// common is what the names of a card's nodes have in common.
type common struct {
	first string
	shape uint64
	mixed bool // their shapes differ: nothing
	// differs marks the numbers in the names that are not the same in all.
	differs uint64
}

func (c *common) add(name string) {
	switch {
	case c.mixed:
	case c.first == "":
		c.first, c.shape = name, shape(name)
		c.mixed = name == ""
	case shape(name) != c.shape:
		c.mixed = true
	default:
		a, b := c.first, name
		for i := range 64 {
			var x, y string
			x, a = number(a)
			if x == "" {
				return
			}
			y, b = number(b)
			if x != y {
				c.differs |= 1 << i
			}
		}
	}
}

// number gives the first number in a text, and what follows it.
func number(text string) (digits, rest string) {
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

// text is the name of all, with … for the numbers that differ, unless they stand
// at its end; "" if there is none.
func (c *common) text() string {
	if c.mixed {
		return ""
	}
	var b strings.Builder
	rest := c.first
	for i := range 64 {
		digits, after := number(rest)
		if digits == "" {
			break
		}
		b.WriteString(rest[:len(rest)-len(after)-len(digits)])
		if c.differs&(1<<i) != 0 {
			digits = "…"
		}
		b.WriteString(digits)
		rest = after
	}
	text := b.String() + rest
	if short := strings.TrimRight(text, " .,:;#/()[]_-"); strings.HasSuffix(short, "…") {
		short = strings.TrimRight(short, "… .,:;#/()[]_-")
		if short != "" {
			return short
		}
	}
	return text
}
