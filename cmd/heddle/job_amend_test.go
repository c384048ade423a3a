package main

import (
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// retry --set, rerun --set and the copy of a job all use amendedArgs.
func TestSetKeepsTheTypeOfAField(t *testing.T) {
	for _, c := range []struct{ args, pair, want string }{
		{`{"a":401}`, "a=1", `{"a":1}`},
		{`{"a":401}`, "a=9007199254740993", `{"a":9007199254740993}`},
		{`{"a":true}`, "a=false", `{"a":false}`},
		{`{"a":"401"}`, "a=1", `{"a":"1"}`},
		{`{"a":401}`, "a=01067", `{"a":"01067"}`},
		{`{"a":401}`, `a:="1"`, `{"a":"1"}`},
		{`{}`, "a=1", `{"a":"1"}`},
	} {
		got, err := amendedArgs(&heddlev1.Job{Kind: "k", Args: []byte(c.args)}, []string{c.pair})
		if got != c.want || err != nil {
			t.Errorf("%s with --set %s is %s, %v; want %s", c.args, c.pair, got, err, c.want)
		}
	}
}
