package heddle

import (
	"reflect"
	"testing"
)

// A shape that has fitted hides no rename in a value or type that looks like it.
func TestKnownShapesHideNoRename(t *testing.T) {
	type item struct {
		A, B  string
		Inner *item
	}
	type other struct{ A, C string }
	for range 2 {
		for _, stored := range []string{
			`{"A":"x","B":"y"}`, `{"A":"x","C":""}`, `{"A":"x","C":"y"}`, `{"A":"\\"}`, `{"A":"\\","C":"y"}`, `{"A":"\",\"C\":\"y"}`,
			`{"A":"x","B":"y","Inner":null,"C":"z"}`, `{"A":"x","B":"y","Inner":{},"C":"z"}`, `{"A":"x","B":"y","Inner":{"C":"z"}}`, `{"A":"\"`, `{"`,
		} {
			for _, goType := range []reflect.Type{reflect.TypeFor[item](), reflect.TypeFor[other]()} {
				got, want := checkNotRenamed([]byte(stored), goType), compareWithType([]byte(stored), goType).Renamed(nil)
				if !reflect.DeepEqual(got, want) {
					t.Errorf("%s as %v: %v, want %v", stored, goType, got, want)
				}
			}
		}
	}
}
