package idempotency

import (
	"testing"

	"github.com/google/uuid"
)

// Other systems have seen these keys. If this test fails, work that is under way would be done twice.
func TestKeysNeverChange(t *testing.T) {
	run := uuid.MustParse("01890a5d-ac96-774b-bcce-b302099a8057")
	job := OfJob(run, 1, nil)
	call := job.Call(History{}, "charge")
	mail := Node{Kind: "mail", Key: "k", Tenant: "t", Args: []byte(`"ann"`)}
	for _, c := range []struct {
		name string
		key  Key
		want string
	}{
		{"a submitted job", job, "3fe7b60b-a817-509d-b1a3-9c7cc93d0310"},
		{"its step", job.Step("charge"), "7bc46202-75ed-58c7-9efc-a7ec069f373a"},
		{"a call", call, "f2119d66-7aff-5a73-af1e-5e51f5446ec0"},
		{"a forgotten call", job.Call(History{Laps: 2, Forgotten: map[string]int32{"charge": 3}}, "charge"), "a42a44d9-7348-55b2-ab2a-add9189e499e"},
		{"the next run", job.NextRun(), "a36d3285-26ef-5768-9a6c-9d298c4c807a"},
		{"a named job of Then", job.Then(1).Nodes([]Node{{Name: "mail"}})[0], "c703fc8d-996b-57b7-bdb0-923e58c67677"},
		{"the second of two equal jobs", job.AddNow(0, "once").Nodes([]Node{mail, mail})[1], "2bb8d04c-76b7-5f01-b202-cd8bdc08838f"},
		{"an appended job", Append(run, "once").Nodes([]Node{mail})[0], "d670e1f3-6291-5ff8-9421-c43472a5b941"},
		{"a member of a batch", call.CallNodes([]Node{{Name: "charge"}, {Container: -1, Name: "mail"}})[1], "153c9849-0c6a-544c-972f-ac922245f7b0"},
		{"a job of a sequence", call.Sequence(0, 2000).Nodes([]Node{mail})[0], "6a39bc83-f5bb-59ed-a5c9-f553f421b046"},
		{"a job of an inner sequence", call.Sequence(2, 0).Nodes([]Node{mail})[0], "da077c7d-c124-545e-91c6-30f3632af6df"},
	} {
		if got := c.key.String(); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestAStampHoldsOnlyInItsRun(t *testing.T) {
	first, second, third := uuid.New(), uuid.New(), uuid.New()
	key := OfJob(first, 1, nil).NextRun()
	stamp := key.Stamp(second)
	if got := OfJob(second, 1, stamp); got != key {
		t.Errorf("the stamp of %s gives %s", key, got)
	}
	if OfJob(third, 1, stamp) == key {
		t.Error("a run with a copy of the stamp has the same key")
	}
}

func TestNamesBelowANamelessBatchDoNotSwapKeys(t *testing.T) {
	scope := OfJob(uuid.New(), 1, nil).Then(0)
	charges := func(first, second string) []Key {
		return scope.Nodes([]Node{{}, {Container: -1, Name: "charge", Args: []byte(first)}, {}, {Container: -3, Name: "charge", Args: []byte(second)}})
	}
	before, after := charges("ann", "bob"), charges("bob", "ann")
	if before[1] == after[1] || before[3] == after[3] {
		t.Errorf("one customer has got the key of the other: %v, then %v", before, after)
	}
}
