package email

import "testing"

func TestTextOfHTML(t *testing.T) {
	for page, want := range map[string]string{
		"<title>T</title><style>p {}</style><h1>News</h1>\n<p>Dear  <b>Zo</b>&euml;,<br>hello&nbsp;&amp; &lt;script&gt;</p>": "News\n\nDear Zoë,\nhello & <script>",
		`<a href="https://a.test/?a=1&amp;b">Shop</a>. <a href="https://b.test">https://b.test</a> <a href="#top">up</a>`:    "Shop <https://a.test/?a=1&b>. https://b.test up",
		`<ul><li>a<li>b</ul><ol><li>c<li>d</ol>`:                                       "- a\n- b\n1. c\n2. d",
		`<table><tr><td>a<td>1<tr><td>b<td>2</table>`:                                  "a 1\nb 2",
		`<div style="display: none">teaser</div><!-- c --><img alt="Logo"><script>x()`: "Logo",
		"<pre>a\n  b</pre>c": "a\n  b\n\nc",
		`<img src="cid:a">`:  "",
	} {
		if got := textOfHTML(page); got != want {
			t.Errorf("%s: %q, want %q", page, got, want)
		}
	}
}
