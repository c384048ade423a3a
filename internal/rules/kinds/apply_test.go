package kinds

import (
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func parse[M proto.Message](t *testing.T, m M, text string) M {
	t.Helper()
	if err := protojson.Unmarshal([]byte(text), m); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestApply(t *testing.T) {
	const everything = `{"queue": "q", "priority": 1, "key": "k", "tenant": "t", "uses": ["a"], "options": {"timeout": "1s", "heartbeatTimeout": "2s",
		"waitTimeout": "3s", "deadline": "4s", "delay": "5s", "tags": ["a"], "headers": {"a": "1"},
		"retry": {"attempts": 1, "backoff": "BACKOFF_EXPONENTIAL", "initial": "6s", "factor": 3, "max": "7s", "jitter": 0.5}}}`
	const builtIn = `{"queue": "default", "priority": 2, "options": {"timeout": "0s", "retry": {"attempts": 10, "jitter": 0}}}`
	retry := func(fields string) string { return `{"options": {"retry": {` + fields + `}}}` }
	for name, c := range map[string]struct{ defaults, job, want string }{
		"a bare job":      {everything, `{}`, everything},
		"a series":        {`{"key": "k"}`, `{"key": "heddle.series/a"}`, `{"key": "k"}`},
		"a series alone":  {`{"queue": "q"}`, `{"key": "heddle.series/a"}`, `{"queue": "q", "key": "heddle.series/a"}`},
		"an empty policy": {everything, retry(``), everything},
		"empty defaults":  {retry(``), everything, everything},
		"built-in values": {`{"queue": "q", "priority": 1, "options": {"timeout": "1s", "retry": {"attempts": 1, "jitter": 0.5}}}`, builtIn, builtIn},
		"combined": {
			`{"uses": ["a", "b"], "options": {"tags": ["a"], "headers": {"a": "1", "b": "1"}}}`,
			`{"uses": ["b", "c"], "options": {"tags": ["b"], "headers": {"b": "2"}}}`,
			`{"uses": ["a", "b", "c"], "options": {"tags": ["a", "b"], "headers": {"a": "1", "b": "2"}}}`,
		},
		"the kind's delays": {retry(`"backoff": "BACKOFF_LIST", "delays": ["1s"]`), retry(`"attempts": 2`), retry(`"attempts": 2, "backoff": "BACKOFF_LIST", "delays": ["1s"]`)},
		"the job's delays":  {retry(`"backoff": "BACKOFF_FIXED", "initial": "2s"`), retry(`"backoff": "BACKOFF_LIST", "delays": ["1s"]`), retry(`"backoff": "BACKOFF_LIST", "delays": ["1s"]`)},
		"another backoff":   {retry(`"attempts": 2, "backoff": "BACKOFF_LIST", "delays": ["1s"]`), retry(`"backoff": "BACKOFF_FIXED"`), retry(`"attempts": 2, "backoff": "BACKOFF_FIXED"`)},
	} {
		defaults := parse(t, &heddlev1.KindDefaults{}, c.defaults)
		want := parse(t, &heddlev1.JobSpec{}, c.want)
		once := Apply(defaults, parse(t, &heddlev1.JobSpec{}, c.job))
		if twice := Apply(defaults, once); !proto.Equal(once, want) || !proto.Equal(twice, want) {
			t.Errorf("%s: got %v, and then %v; want %v", name, once, twice, want)
		}
		if !proto.Equal(defaults, parse(t, &heddlev1.KindDefaults{}, c.defaults)) {
			t.Errorf("%s: the defaults have changed to %v", name, defaults)
		}
	}
}

func TestDescribe(t *testing.T) {
	for defaults, want := range map[string]string{
		`{"kind": "k", "options": {"retry": {}, "keyStamp": "AQ=="}}`: "none",
		`{"options": {"timeout": "0s", "retry": {"jitter": 0}}}`:      "jitter 0, timeout 0s",
		`{"queue": "q", "priority": 1, "key": "k", "tenant": "t", "uses": ["a", "b"], "uniqueByArgs": true, "uniqueFor": "60s",
		"onConflict": "ON_CONFLICT_RUN_AGAIN", "freeOnFailure": true, "options": {"timeout": "1s", "heartbeatTimeout": "2s", "waitTimeout": "3s",
		"deadline": "4s", "delay": "5s", "tags": ["c"], "headers": {"e": "secret", "d": "secret"}, "retry": {"attempts": 2,
		"backoff": "BACKOFF_LIST", "initial": "6s", "factor": 1.5, "max": "9s", "delays": ["7s", "8s"], "jitter": 0.5}}}`: "" +
			"queue q, priority 1, key k, tenant t, uses a b, attempts 2, backoff list, first retry after 6s, factor 1.5, retries after 7s 8s, " +
			"retries after at most 9s, jitter 0.5, delay 5s, timeout 1s, heartbeat timeout 2s, wait timeout 3s, deadline 4s, tags c, headers d e, " +
			"unique by arguments, unique for 1m0s, on conflict run again, free on failure",
	} {
		if got := Describe(parse(t, &heddlev1.KindDefaults{}, defaults)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
