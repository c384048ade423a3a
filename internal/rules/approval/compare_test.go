package approval

import "testing"

func TestCompare(t *testing.T) {
	for _, c := range []struct {
		first, second string
		decisions     bool
		want          Likeness
	}{
		{``, ``, false, Repeated},
		{`{"a":5,"b":[1]}`, `{ "b": [1.0], "a": 5 }`, false, Repeated},
		{`500`, `"500"`, false, Different},
		{`9007199254740993`, `9007199254740992`, false, Different},
		{`1e999999999999`, `1`, false, Different},
		{`no JSON`, `none either`, false, Different},
		{`{"by":"ada","at":"1"}`, `{"by":"ada","at":"2"}`, true, Repeated},
		{`{"by":"ada"}`, `{"by":"bob"}`, true, Seconded},
		{`{"by":"ada","values":{"n":1}}`, `{"by":"ada","values":{"n":2}}`, true, Different},
	} {
		if got := Compare([]byte(c.first), []byte(c.second), c.decisions); got != c.want {
			t.Errorf("%s and %s: %d, want %d", c.first, c.second, got, c.want)
		}
	}
}
