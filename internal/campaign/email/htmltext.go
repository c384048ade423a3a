package email

import (
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
)

// textOfHTML returns what a reader sees of a page, with the addresses of its links.
func textOfHTML(page string) string {
	root, err := html.Parse(strings.NewReader(page))
	if err != nil { // nested too deeply
		return ""
	}
	var t pageText
	t.node(root)
	return t.out.String()
}

// pageText collects words. What separates them is only written once another word follows.
type pageText struct {
	out    strings.Builder
	breaks int // line breaks before the next word
	space  bool
	pre    bool // white space is kept
}

var unseen = regexp.MustCompile(`(?i)display\s*:\s*none`)

func (t *pageText) node(n *html.Node) {
	if n.Type == html.TextNode {
		t.text(n.Data)
		return
	}
	if _, hidden := attribute(n, "hidden"); hidden {
		return
	}
	if style, _ := attribute(n, "style"); strings.Contains(strings.ToLower(style), "none") && unseen.MatchString(style) {
		return
	}
	switch n.DataAtom {
	case atom.Head, atom.Script, atom.Style, atom.Template, atom.Title, atom.Noscript, atom.Iframe:
	case atom.Br:
		t.breaks = min(t.breaks+1, 2)
	case atom.Img:
		alt, _ := attribute(n, "alt")
		t.text(alt)
	case atom.A:
		t.link(n)
	case atom.Td, atom.Th:
		t.space = true
		t.children(n)
	case atom.Ul, atom.Ol:
		t.list(n)
	case atom.Pre:
		before := t.pre
		t.pre = true
		t.block(n, 2)
		t.pre = before
	case atom.P, atom.H1, atom.H2, atom.H3, atom.H4, atom.H5, atom.H6, atom.Blockquote, atom.Table, atom.Hr, atom.Dl:
		t.block(n, 2)
	case atom.Div, atom.Tr, atom.Li, atom.Dt, atom.Dd, atom.Section, atom.Article, atom.Header, atom.Footer, atom.Main, atom.Nav,
		atom.Aside, atom.Address, atom.Center, atom.Figure, atom.Figcaption, atom.Caption:
		t.block(n, 1)
	default:
		t.children(n)
	}
}

func (t *pageText) children(n *html.Node) {
	for child := range n.ChildNodes() {
		t.node(child)
	}
}

func (t *pageText) block(n *html.Node, breaks int) {
	t.breaks = max(t.breaks, breaks)
	t.children(n)
	t.breaks = max(t.breaks, breaks)
}

func (t *pageText) list(n *html.Node) {
	number := 0
	for item := range n.ChildNodes() {
		if item.DataAtom != atom.Li {
			t.node(item)
			continue
		}
		mark := "-"
		number++
		if n.DataAtom == atom.Ol {
			mark = strconv.Itoa(number) + "."
		}
		t.breaks = max(t.breaks, 1)
		t.text(mark + " ")
		t.children(item)
		t.breaks = max(t.breaks, 1)
	}
}

func (t *pageText) link(n *html.Node) {
	start := t.out.Len()
	t.children(n)
	href, _ := attribute(n, "href")
	href = strings.TrimPrefix(strings.TrimSpace(href), "mailto:")
	if href != "" && href[0] != '#' && href != strings.TrimSpace(t.out.String()[start:]) {
		t.space = true
		t.word("<" + href + ">") // the brackets keep a full stop out of the address (RFC 3986, appendix C)
	}
}

func (t *pageText) text(s string) {
	if t.pre {
		t.word(s)
		return
	}
	for s != "" {
		end := strings.IndexAny(s, " \t\r\n\f\u00a0")
		if end < 0 {
			t.word(s)
			return
		}
		t.word(s[:end])
		t.space, s = true, strings.TrimLeft(s[end:], " \t\r\n\f\u00a0")
	}
}

func (t *pageText) word(s string) {
	switch {
	case s == "":
		return
	case t.out.Len() == 0:
	case t.breaks > 0:
		t.out.WriteString("\n\n"[:t.breaks])
	case t.space:
		t.out.WriteByte(' ')
	}
	t.breaks, t.space = 0, false
	t.out.WriteString(s)
}

func attribute(n *html.Node, name string) (value string, set bool) {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val, true
		}
	}
	return "", false
}
