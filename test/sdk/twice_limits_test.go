package sdk

import (
	"strings"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// twoJobs is a case of two jobs with the same options, one after the other. It puts the limits first. OWN stands for a
// name that only this case uses. If the second job is to be held back, it has a WaitTimeout.
func twoJobs(o heddle.JobOptions, isHeldBack bool, limits ...heddle.Limit) func(stage, *actor) []string {
	return func(s stage, a *actor) []string {
		own := strings.NewReplacer("OWN", a.kind.Name()).Replace
		for _, l := range limits {
			l.Match = own(l.Match)
			s.limit(l)
		}
		options := heddle.JobOptions{Key: own(o.Key), Tenant: own(o.Tenant), Uses: []string{own("OWN/smtp/a")}}
		s.put(a.kind.Job(script{Name: "a"}, options)).end("")
		if isHeldBack {
			options.WaitTimeout = 50 * time.Millisecond
		}
		return []string{s.put(a.kind.Job(script{Name: "b"}, options)).end("")}
	}
}

func heldBackCase(name string, o heddle.JobOptions, limits ...heddle.Limit) twiceCase {
	return twiceCase{name, twoJobs(o, true, limits...), "failed: wait timeout exceeded: no worker has started the job; a limit | a#1/10"}
}

func passingCase(name string, limits ...heddle.Limit) twiceCase {
	return twiceCase{name, twoJobs(heddle.JobOptions{}, false, limits...), "succeeded | a#1/10 b#1/10"}
}

func oncePerHour(match string) heddle.Limit {
	return heddle.Limit{Match: match, Rate: 1, Per: time.Hour}
}

var twiceLimitCases = []twiceCase{
	heldBackCase("the limit of a kind", heddle.JobOptions{}, oncePerHour("kind/OWN")),
	heldBackCase("the limit of a key", heddle.JobOptions{Key: "OWN"}, oncePerHour("key/OWN")),
	heldBackCase("the limit of a tenant", heddle.JobOptions{Tenant: "OWN"}, oncePerHour("tenant/OWN")),
	heldBackCase("a wider limit sets what a narrower one leaves out", heddle.JobOptions{}, oncePerHour("OWN/*"), heddle.Limit{Match: "OWN/smtp/a", Running: 5}),
	passingCase("a narrower limit lifts a wider one", oncePerHour("OWN/*"), heddle.Limit{Match: "OWN/smtp/*", Rate: heddle.Unlimited}),
	passingCase("a rate allows a burst", heddle.Limit{Match: "OWN/smtp/a", Rate: 2, Per: time.Hour}),
	passingCase("a program does not undo an Overwrite", oncePerHour("OWN/*"), heddle.Limit{Match: "OWN/*", Running: 5, Overwrite: true}, oncePerHour("OWN/*")),
	heldBackCase("a program with a new value replaces an Overwrite", heddle.JobOptions{},
		heddle.Limit{Match: "OWN/*", Running: 1}, heddle.Limit{Match: "OWN/*", Running: 5, Overwrite: true}, oncePerHour("OWN/*")),
}
