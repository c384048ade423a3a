package placeholder

import (
	"encoding/json"
	"testing"
)

// Whatever the template, filling it yields valid JSON or an error.
func FuzzArgs(f *testing.F) {
	f.Add("smtp", `{"to":["${row.a} <a@b.c>"],"html":"<a href='${row.a}'>${row.a|raw}</a>"}`)
	f.Add("http", `{"url":"https://x/${row.a}","headers":{"Content-Type":"application/json"},"body":"{\"a\":\"${row.a}\"}"}`)
	f.Add("http", `{"json":{"a":[1,null,"${row.a}"]},"body":"<a b='${row.a}'/>"}`)
	f.Fuzz(func(t *testing.T, kind, template string) {
		args, err := ParseArgs(kind, []byte(template))
		if err != nil {
			return
		}
		if filled, err := args.Fill(cell(`"<\`)); err == nil && !json.Valid(filled) {
			t.Errorf("%s becomes %s", template, filled)
		}
	})
}
