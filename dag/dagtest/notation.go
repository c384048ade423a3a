package dagtest

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/dag"
)

// Parse reads a graph in the notation of the table of cases. It also returns the numbers of the nodes by
// their names, with "wf" for the root. Nodes are separated by spaces, and each has this form:
//
//	name[options][(members)][<[k/]parent[:conditions],...]
//
// The options are %n for a tolerance of n failures, %%n for one of n percent, ~ for open, ^ for hold, ! for cleanup,
// ? for a wait, * for a flow, $ for a producer, & to fail fast and @n for a concurrency of n. With k/, k of the edges are enough. The conditions are letters: s for succeeded,
// f for failed, c for cancelled, k for skipped, x for finished and a for always. The default is s.
// A parent may be named before it is defined.
func Parse(text string) (dag.Graph, map[string]dag.ID, error) {
	p := &parser{text: text, ids: map[string]dag.ID{"wf": dag.Root}}
	p.parseNodes(dag.Root)
	if p.err == nil && p.pos < len(p.text) {
		p.fail("unexpected %q", p.text[p.pos])
	}
	p.resolveParents(func(name string) (dag.ID, bool) {
		id, ok := p.ids[name]
		return id, ok
	})
	return p.graph, p.ids, p.err
}

// ParseAppended reads nodes that are to be appended to batch. They are separated by semicolons, and get
// the numbers -1, -2 and so on, as for Graph.Grow. known has the numbers of the existing nodes.
func ParseAppended(text string, batch dag.ID, known map[string]dag.ID) (dag.Graph, map[string]dag.ID, error) {
	p := &parser{text: strings.ReplaceAll(text, ";", " "), ids: make(map[string]dag.ID)}
	p.parseNodes(dag.Root)
	names := make(map[string]dag.ID)
	for name, id := range p.ids {
		names[name] = -id
	}
	p.resolveParents(func(name string) (dag.ID, bool) {
		if id, ok := names[name]; ok {
			return id, true
		}
		id, ok := known[name]
		return id, ok
	})
	for i := range p.graph.Nodes {
		def := &p.graph.Nodes[i]
		if def.Batch == dag.Root {
			def.Batch = batch
		} else {
			def.Batch = -def.Batch
		}
	}
	for i := range p.graph.Edges {
		p.graph.Edges[i].Child = -p.graph.Edges[i].Child
	}
	return p.graph, names, p.err
}

// parser reads the notation of Parse. It keeps only its first error.
type parser struct {
	text  string
	pos   int
	graph dag.Graph
	ids   map[string]dag.ID
	// parentNames[i] is the name of the parent of edge i, until resolveParents has looked it up.
	parentNames []string
	err         error
}

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf("%q at %d: %s", p.text, p.pos, fmt.Sprintf(format, args...))
	}
}

// peek returns the next byte, or 0 at the end of the text.
func (p *parser) peek() byte {
	if p.pos < len(p.text) {
		return p.text[p.pos]
	}
	return 0
}

// readWord reads a run of letters and digits, which may be empty.
func (p *parser) readWord() string {
	from := p.pos
	for isLetterOrDigit(p.peek()) {
		p.pos++
	}
	return p.text[from:p.pos]
}

func (p *parser) readNumber() int32 {
	n, err := strconv.ParseInt(p.readWord(), 10, 32)
	if err != nil {
		p.fail("%v", err)
	}
	return int32(n)
}

func isLetterOrDigit(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
}

// parseNodes reads the members of a batch, up to a closing parenthesis or the end of the text.
func (p *parser) parseNodes(batch dag.ID) {
	for p.err == nil {
		for p.peek() == ' ' {
			p.pos++
		}
		if c := p.peek(); c == 0 || c == ')' {
			return
		}
		p.parseNode(batch)
	}
}

func (p *parser) parseNode(batch dag.ID) {
	name := p.readWord()
	if name == "" {
		p.fail("a name is missing")
		return
	}
	if _, twice := p.ids[name]; twice {
		p.fail("%q is there already", name)
	}
	index := len(p.graph.Nodes)
	id := dag.ID(index + 1)
	p.ids[name] = id
	p.graph.Nodes = append(p.graph.Nodes, dag.Def{Name: name, Kind: name, Batch: batch})
	def := &p.graph.Nodes[index]
	p.parseOptions(def)
	if p.peek() == '(' {
		p.pos++
		def.IsBatch = true
		p.parseNodes(id)
		if p.peek() != ')' {
			p.fail("a parenthesis is not closed")
		}
		p.pos++
	}
	if p.peek() == '<' {
		p.pos++
		p.parseParents(index, id)
	}
}

// parseOptions reads the signs behind the name of a node.
func (p *parser) parseOptions(def *dag.Def) {
	for {
		switch p.peek() {
		case '%':
			p.pos++
			if p.peek() == '%' {
				p.pos++
				def.Tolerance.Percent = float64(p.readNumber())
			} else {
				def.Tolerance.Count = p.readNumber()
			}
			continue
		case '@':
			p.pos++
			def.Concurrency = p.readNumber()
			continue
		case '&':
			def.FailFast = true
		case '$':
			def.Producer = true
		case '~':
			def.Open = true
		case '^':
			def.Hold = true
		case '?':
			def.Wait = true
		case '*':
			def.Flow = true
		case '!':
			def.Cleanup = true
		default:
			return
		}
		p.pos++
	}
}

// parseParents reads the edges into a node, which has this index in p.graph.Nodes.
func (p *parser) parseParents(index int, child dag.ID) {
	for {
		name := p.readWord()
		if p.peek() == '/' {
			k, err := strconv.Atoi(name)
			if err != nil {
				p.fail("%v", err)
			}
			p.graph.Nodes[index].Join = int32(k)
			p.pos++
			name = p.readWord()
		}
		on := dag.Succeeded
		if p.peek() == ':' {
			p.pos++
			on = dag.None
			for _, c := range p.readWord() {
				i := strings.IndexRune("sfckxa", c)
				if i < 0 {
					p.fail("no condition %q", c)
					return
				}
				on |= [...]dag.Outcome{dag.Succeeded, dag.Failed, dag.Cancelled, dag.Skipped, dag.Finished, dag.Always}[i]
			}
		}
		p.graph.Edges = append(p.graph.Edges, dag.Edge{Child: child, On: on})
		p.parentNames = append(p.parentNames, name)
		if p.peek() != ',' {
			return
		}
		p.pos++
	}
}

// resolveParents gives the edges the numbers of their parents, once all nodes are known.
func (p *parser) resolveParents(find func(string) (dag.ID, bool)) {
	for i, name := range p.parentNames {
		id, ok := find(name)
		if !ok {
			p.fail("no node %q", name)
		}
		p.graph.Edges[i].Parent = id
	}
}
