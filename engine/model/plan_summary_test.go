package model

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// onlyInDetails has the findings that have a note, but are neither an omission nor a risk of a retry or rerun.
var onlyInDetails = strings.Fields(`
	SkippedAfterSuccess KeepsKeys RestartsFlowBatches HasStoredRows FromCalls
	SpentBranches StoppingJobs FinishingFirst PartlyFinishingFirst AlreadyOutOfDate LeavesItems`)

// ofOtherCommands has the findings of commands without a summary.
var ofOtherCommands = strings.Fields(`
	KeptSteps KeptAdditions ReadersOfZero DismissedProducers StillStarting EndsSleep StoppingFlows WhyCancelIsStuck SkippedUndos
	SkippedCleanup HasUncountedSkips Runs OpenMarks NotListening Queued SkippedHeldJobs SkipsUncountedJobs JobsOfHeldRuns`)

// The admin page hides the notes behind the summary, so a new warning must not be only in the notes by accident.
func TestEveryWarningIsInTheSummary(t *testing.T) {
	var plan Plan
	var check func(fields reflect.Value)
	check = func(fields reflect.Value) {
		for i := range fields.NumField() {
			field, name := fields.Field(i), fields.Type().Field(i).Name
			if !field.CanSet() || slices.Contains(ofOtherCommands, name) {
				continue
			}
			if field.Kind() == reflect.Struct {
				check(field)
				continue
			}
			for _, value := range []any{true, int64(2), Names{"a"}, Omissions{OmittedTolerated: 2}} {
				if reflect.TypeOf(value) == field.Type() {
					field.Set(reflect.ValueOf(value))
				}
			}
			summary := plan.Summary(Extent{})
			isInSummary := summary.GetOmits() != "" || len(summary.GetRisks()) > 0
			hasNote := len(plan.Notes()) > 0 || name == "AddsJobsAgain" // which only changes the note of KeepsKeys
			if want := hasNote && !slices.Contains(onlyInDetails, name); isInSummary != want {
				t.Errorf("%s has the notes %q, and the summary %v", name, plan.Notes(), summary)
			}
			field.SetZero()
		}
	}
	check(reflect.ValueOf(&plan).Elem())
}

// A bulk retry asks "Retry 2 jobs?", so its summary must not say "at least 2 jobs".
func TestTheSummaryOfASelectionHasItsExactNumber(t *testing.T) {
	summary := new(Plan).Summary(Extent{Jobs: 2, OmitsDependents: true})
	if summary.GetRuns() != "2 jobs, plus any dependent work" || !summary.GetAtLeast() {
		t.Errorf("got %v", summary)
	}
}

// Released SDKs recognize this note by its beginning, and add their own advice.
func TestTheNoteOfOmissionsKeepsItsBeginning(t *testing.T) {
	findings := RetryFindings{Omitted: Omissions{OmittedInDoubt: 4}}
	if got, want := findings.Notes(), []string{"The retry omits 4 emails that may have been delivered."}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
