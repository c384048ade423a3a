package heddle

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"
)

func TestStoredStepWithARenamedField(t *testing.T) {
	type Card struct{ Number string }
	type receipt struct {
		*Card
		ID    string `json:"id,omitempty"`
		At    time.Time
		Items []map[string]Card
		Raw   json.RawMessage
		Left  int `json:"-"`
	}
	const rest = `"At":"2026-01-01T00:00:00Z","Raw":{"any":1}`
	for stored, want := range map[string]string{
		``:                      "<nil>",
		`null`:                  "<nil>",
		`{"ID":"added fields"}`: "<nil>",
		`{"Removed":1,"number":"4","id":"a","Items":null,` + rest + `}`: "<nil>",
		`{"ChargeID":"","Old":{"N":0},"Number":"4"}`:                    "<nil>",
		`{"ChargeID":"ch_1","Number":"4","Items":[],` + rest + `}`:      `the stored field "ChargeID" is not in the type, and the type's field "id" has no stored value, which suggests a renamed field`,
		`{"Card":{"Number":"4"},"id":"a","Items":[],` + rest + `}`:      `the stored field "Card" is not in the type, and the type's field "Number" has no stored value, which suggests a renamed field`,
		`{"Number":"4","id":"a","Items":[{"k":{"No":5}}],` + rest + `}`: `the stored field "Items.No" is not in the type, and the type's field "Items.Number" has no stored value, which suggests a renamed field`,
	} {
		if got := fmt.Sprint(checkNotRenamed([]byte(stored), reflect.TypeFor[*receipt]())); got != want {
			t.Errorf("%s: %s, want %s", stored, got, want)
		}
	}
}
