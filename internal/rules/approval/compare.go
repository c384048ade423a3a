package approval

import (
	"bytes"
	"encoding/json"
	"math/big"
	"reflect"
)

// Likeness says how the value of a signal or a decision stands to the one that came first.
type Likeness int

const (
	// Repeated is the same again.
	Repeated Likeness = iota
	// Seconded is another yes, with the same values in the form.
	Seconded
	// Different has another value.
	Different
)

// Compare compares two values, or two encoded decisions. JSON may be spelled in different ways.
func Compare(first, second []byte, decisions bool) Likeness {
	if bytes.Equal(first, second) {
		return Repeated
	}
	a, b := plain(first), plain(second)
	if !decisions {
		if reflect.DeepEqual(a, b) {
			return Repeated
		}
		return Different
	}
	x, _ := a.(map[string]any)
	y, _ := b.(map[string]any)
	switch {
	case !reflect.DeepEqual(x["values"], y["values"]):
		return Different
	case !reflect.DeepEqual(x["by"], y["by"]), !reflect.DeepEqual(x["note"], y["note"]):
		return Seconded
	}
	return Repeated
}

// plain decodes JSON without rounding its numbers. What is not JSON stays as it is.
func plain(text []byte) any {
	var v any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if !json.Valid(text) || d.Decode(&v) != nil {
		return text
	}
	return spelled(v)
}

// spelled gives equal numbers, such as 5 and 5.0, one spelling.
func spelled(v any) any {
	switch v := v.(type) {
	case json.Number:
		if f, _, err := big.ParseFloat(string(v), 10, 256, big.ToNearestEven); err == nil {
			return json.Number(f.Text('p', 0))
		}
	case []any:
		for i := range v {
			v[i] = spelled(v[i])
		}
	case map[string]any:
		for k := range v {
			v[k] = spelled(v[k])
		}
	}
	return v
}
