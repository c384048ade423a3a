package engine

import (
	"cmp"
	"strings"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/retention"
)

// RetentionRule keeps some runs for another time than Config.Retention.
//
// If several rules match a queue, the one that names it most closely applies, and among those the one with an Outcome.
// A run with jobs in several queues stays for the longest of their times.
type RetentionRule struct {
	// Outcome is how the run has ended: "succeeded", "failed" or "cancelled". If empty, all outcomes match.
	Outcome string
	// Queue is the name of a queue, or the start of one and a "*", such as "billing-*". If empty, all queues match.
	Queue string
	// Keep is how long the run stays after its end: at least MinRetention, or 0 to keep it forever.
	Keep time.Duration
}

// retentionOutcomes has the values that RetentionRule.Outcome may have.
var retentionOutcomes = map[string]dag.Outcome{"": 0, "succeeded": dag.Succeeded, "failed": dag.Failed, "cancelled": dag.Cancelled}

func (c Config) validateRetention(fault func(format string, args ...any)) {
	if c.Retention != 0 && c.Retention < MinRetention {
		fault("Retention: %s is less than %s; use 0 to keep workflows forever", c.Retention, MinRetention)
	}
	if c.AuditRetention != 0 && c.AuditRetention < MinRetention {
		fault("AuditRetention: %s is less than %s; use 0 to keep the audit forever", c.AuditRetention, MinRetention)
	}
	seen := map[string]bool{}
	for _, rule := range c.RetentionRules {
		name := cmp.Or(rule.Outcome, "any") + "@" + cmp.Or(rule.Queue, "*")
		_, isOutcome := retentionOutcomes[rule.Outcome]
		switch {
		case !isOutcome:
			fault("RetentionRules: %q is not an outcome; use succeeded, failed or cancelled", rule.Outcome)
		case strings.Contains(strings.TrimSuffix(rule.Queue, "*"), "*"):
			fault("RetentionRules: the queue %q has a * before its end; give a name, or a start such as billing-*", rule.Queue)
		case rule.Keep != 0 && rule.Keep < MinRetention:
			fault("RetentionRules: %s for %s is less than %s; use 0 to keep such runs forever", rule.Keep, name, MinRetention)
		case seen[name]:
			fault("RetentionRules: there are two rules for %s; remove one", name)
		}
		seen[name] = true
	}
}

func (c Config) retentionPolicy() retention.Policy {
	policy := retention.Policy{Default: cmp.Or(c.Retention, retention.Forever)}
	for _, rule := range c.RetentionRules {
		policy.Rules = append(policy.Rules, retention.Rule{
			Outcome: retentionOutcomes[rule.Outcome],
			Queue:   cmp.Or(rule.Queue, "*"),
			Keep:    cmp.Or(rule.Keep, retention.Forever),
		})
	}
	return policy
}
