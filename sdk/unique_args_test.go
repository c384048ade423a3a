package heddle

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

var byArgs = JobOptions{UniqueByArgs: true}

func TestKeysOfArguments(t *testing.T) {
	key := func(args any) string { return NewKind[any, None]("sync", byArgs).Job(args).UniqueKey() }
	raw := func(text string) string { return key(json.RawMessage(text)) }
	type ab struct {
		A int
		B []any
	}
	type ba struct {
		B []any
		A int
	}
	list := []any{"<é\n", true, nil, map[string]int{"y": 1, "x": 2}}
	// Keys are stored, so this one may never change. It is from:
	//	printf 'sync\0%s' '{"A":1,"B":["<é\u000a",true,null,{"x":2,"y":1}]}' | sha256sum
	const want = "sync:77fc5d0e635f658b1cab6c66cd999dea"
	for i, got := range []string{
		key(ab{1, list}), key(ba{list, 1}), key(&ab{1, list}), key(map[string]any{"B": list, "A": 1}),
		raw(`{ "B": ["\u003c\u00e9\n", true, null, {"y": 1, "x": 2}], "A": 1 }`),
		NewKind[ab, None]("sync").Job(ab{1, list}, JobOptions{Queue: "other", Key: "acme"}, byArgs).UniqueKey(),
	} {
		if got != want {
			t.Errorf("spelling %d: %s, want %s", i, got, want)
		}
	}

	long := strings.Repeat("é", 99)
	seen := map[string]int{}
	for i, got := range []string{
		key(1), key("1"), key(nil), key(""), key([]int{1, 2}), key([]int{2, 1}), key([]int{12}), key([]string{"a", "b"}), key([]string{`a","b`}),
		key(int64(1<<53 + 1)), key(int64(1 << 53)), raw(`{"a":{"b":1}}`), raw(`{"a":{"b":2}}`), raw(`{"a.b":1}`), raw(`{"a.b":1,"c":2}`),
		NewKind[None, None]("sync", byArgs).Job(None{}).UniqueKey(), NewKind[int, None]("other", byArgs).Job(1).UniqueKey(),
		NewFlowKind[int, None]("sync", byArgs).Job(1).UniqueKey(),
		NewKind[int, None]("sync", byArgs).Job(1, JobOptions{Tenant: "acme"}).UniqueKey(),
		NewKind[int, None]("sync", byArgs).Job(1, JobOptions{Tenant: "globex"}).UniqueKey(),
		NewKind[int, None](long+"a", byArgs).Job(1).UniqueKey(), NewKind[int, None](long+"b", byArgs).Job(1).UniqueKey(),
	} {
		if before, ok := seen[got]; ok || len(got) > 200 || !utf8.ValidString(got) {
			t.Errorf("key %d is %q, which cannot be stored or is that of %d", i, got, before)
		}
		seen[got] = i
	}
}

func TestUniqueByArgsOptions(t *testing.T) {
	plain := NewKind[int, None]("sync")
	keyed := NewKind[int, None]("sync", JobOptions{UniqueByArgs: true, UniqueFor: time.Hour, OnConflict: ConflictRefuse, FreeOnFailure: true})
	for want, job := range map[string]Job{
		plain.Job(1, byArgs).UniqueKey(): keyed.Job(1, JobOptions{Priority: 1}),
		"own":                            keyed.Job(1, JobOptions{Unique: "own"}),
	} {
		_, body, err := Encode(t.Context(), nil, job)
		var s heddlev1.Submission
		err = errors.Join(err, proto.Unmarshal(body, &s))
		if err != nil || s.GetUnique() != want || job.UniqueKey() != want ||
			s.GetUniqueFor().AsDuration() != time.Hour || s.GetOnConflict() != heddlev1.OnConflict_ON_CONFLICT_REFUSE || !s.GetFreeOnFailure() {
			t.Errorf("%v, %v, want the key %s with the kind's options", &s, err, want)
		}
	}
	if key := plain.Job(1).UniqueKey() + (Job{}).UniqueKey(); key != "" {
		t.Errorf("jobs without a key have %q", key)
	}

	graph, sequence := NewWorkflow("w"), NewWorkflow("w")
	graph.Add(keyed.Job(1))
	sequence.AddAll(func(yield func(Job) bool) { yield(plain.Job(1, byArgs)) })
	for _, c := range []struct {
		work Work
		want string
	}{
		{graph, "use a second Kind"},
		{sequence, "UniqueByArgs is set"},
		{keyed.Job(1, JobOptions{Unique: "own", UniqueByArgs: true}), `"own": set Unique or UniqueByArgs, not both`},
		{NewKind[int, None]("sync", JobOptions{Unique: "k", UniqueByArgs: true}).Job(1), `defaults of kind "sync"`},
		{NewKind[int, None]("sync", JobOptions{UniqueFor: time.Hour}).Job(1), "set UniqueByArgs"},
		{NewKind[func(), None]("sync", byArgs).Job(func() {}), `arguments of kind "sync"`},
	} {
		if _, _, err := Encode(t.Context(), nil, c.work); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}
