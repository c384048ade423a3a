package enginecmd

import (
	"flag"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/engine"
)

// retentionFlags say how long runs and the audit are kept, and where the audit goes.
func retentionFlags(fs *flag.FlagSet, c *engine.Config) {
	fs.Var((*days)(&c.Retention), "retention", "how long to keep finished workflows: a `duration` of at least 48h, such as 90d, or 0 to keep them forever")
	fs.Func("retention-rules", "`rules` that override --retention by outcome and queue, such as failed=90d,any@billing=365d,succeeded@mail-*=2d; can be repeated", func(text string) error {
		var rules list
		if err := rules.Set(text); err != nil {
			return err
		}
		for _, ruleText := range rules {
			rule, err := parseRetentionRule(ruleText)
			if err != nil {
				return err
			}
			c.RetentionRules = append(c.RetentionRules, rule)
		}
		return nil
	})
	fs.Var((*days)(&c.AuditRetention), "audit-retention", "how long to keep the audit log: a `duration` of at least 48h, such as 365d, or 0 to keep it forever")
	fs.BoolVar(&c.AuditLog, "audit-log", false, "also write audit entries to the engine's log, regardless of --log-level")
}

// parseRetentionRule reads OUTCOME=DURATION or OUTCOME@QUEUE=DURATION. Config.Validate checks the values.
func parseRetentionRule(text string) (rule engine.RetentionRule, err error) {
	runs, keep, hasKeep := strings.Cut(text, "=")
	outcome, queue, hasQueue := strings.Cut(runs, "@")
	rule.Outcome = strings.TrimSpace(outcome)
	rule.Queue = strings.TrimSpace(queue)
	if !hasKeep || rule.Outcome == "" || (hasQueue && rule.Queue == "") {
		return rule, fmt.Errorf("%q is not a rule such as failed=90d or any@billing=365d", text)
	}
	if rule.Outcome == "any" {
		rule.Outcome = ""
	}
	if err := (*days)(&rule.Keep).Set(strings.TrimSpace(keep)); err != nil {
		return rule, fmt.Errorf("the rule %q: %w", text, err)
	}
	return rule, nil
}
