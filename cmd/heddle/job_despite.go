package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/rules/conflict"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/text/shell"
)

// The engine refuses a retry or dismissal until --despite names the work that has started after the failure. This file
// asks about that work on a terminal, and otherwise prints the command that names it.

const despiteHelp = `If work such as an alert or a refund has started after the failure, the command is refused until
--despite has the name or the kind of each such job, or the name of its batch. A terminal asks
instead; --yes does not replace the option. With search terms, the other runs are still repaired.`

func (c *change) addDespiteFlag(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&c.despite, "despite", nil, "proceed although the job, kind or batch with this `name` has run after the failure; repeat for several")
}

// offersDespite adopts the names that the engine's plan lacks, if the user can be asked about them. The caller must
// then plan again. A user who has given some names has decided against the others.
func (c *change) offersDespite(missing []string) bool {
	if len(missing) == 0 || len(c.despite) > 0 || !c.p.canAsk || c.yes || c.dryRun {
		return false
	}
	c.despite, c.isDespiteOffered = slices.Compact(slices.Sorted(slices.Values(missing))), true
	return true
}

// missingDespite returns the names that a refusal asks for.
func missingDespite(refusal error) []string {
	if refused, ok := errors.AsType[*connect.Error](refusal); ok {
		return header.SplitNames(refused.Meta().Get(header.Despite))
	}
	return nil
}

// withCommandDespite adds the command that proceeds to the refusal of a request. It returns other errors unchanged.
func (c *change) withCommandDespite(refusal error, missing []string, s snapshot) error {
	if len(missing) == 0 {
		return refusal
	}
	return fmt.Errorf("%s; to proceed: %s", c.p.engine.Explain(refusal).Error(), c.commandDespite(c.idsSentWith(s), missing))
}

// commandDespite returns the present command for some IDs or search terms, with further names in --despite.
func (c *change) commandDespite(args, missing []string) string {
	return c.repeatedCommand(args, "despite") + " " + conflict.Flags(slices.Concat(c.despite, missing))
}

// repeatedCommand returns the present command for some IDs or search terms, without one of its flags, and not as a dry run.
func (c *change) repeatedCommand(args []string, omittedFlag string) string {
	words := append([]string{c.name}, mapped(args, shell.Word)...)
	c.flags.VisitAll(func(flag *pflag.Flag) {
		list, isList := flag.Value.(pflag.SliceValue)
		switch {
		case !flag.Changed || slices.Contains([]string{omittedFlag, "dry-run", "unique"}, flag.Name): // keys have been replaced with IDs
		case flag.Name == "state":
			words = append(words, "--state", strings.Join(mapped(c.states, stateName), ","))
		case isList:
			for _, value := range list.GetSlice() {
				words = append(words, "--"+flag.Name, shell.Word(value))
			}
		case flag.NoOptDefVal == "":
			words = append(words, "--"+flag.Name, shell.Word(flag.Value.String()))
		case flag.Value.String() == flag.NoOptDefVal:
			words = append(words, "--"+flag.Name)
		}
	})
	return c.p.commandLine(words...)
}

// refusalOfRuns lists the runs that operations have refused, and returns an error if there are any. missing has the
// names that their plan lacked.
func (c *change) refusalOfRuns(all []*heddlev1.Operation, missing []string) error {
	var reasons []string
	var runs int64
	byReason := map[string][]string{}
	for _, op := range all {
		for _, run := range op.GetRefused() {
			if byReason[run.GetReason()] == nil {
				reasons = append(reasons, run.GetReason())
			}
			byReason[run.GetReason()] = append(byReason[run.GetReason()], run.GetId())
			runs++
		}
	}
	for _, reason := range reasons {
		ids := byReason[reason]
		c.p.sayf("refused %s: %s", english.Count(len(ids), "run"), reason)
		for _, id := range ids {
			c.p.say("  " + id)
		}
		if reason == conflict.TrialNotIsolated.String() {
			c.p.say("to proceed without a trial: " + c.repeatedCommand(c.words, "try-first"))
		}
	}
	return c.refusedRunsError(runs, missing)
}

// refusedRunsError returns the error for so many refused runs, or nil if there are none.
func (c *change) refusedRunsError(runs int64, missing []string) error {
	switch {
	case runs == 0:
		return nil
	case len(missing) == 0:
		return fmt.Errorf("%s could not be repaired", english.Count(runs, "run"))
	}
	return fmt.Errorf("%s could not be repaired; to proceed despite the work that has started after the failures: %s", english.Count(runs, "run"), c.commandDespite(c.words, missing))
}
