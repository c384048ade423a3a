package heddle

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// FindingType is a way in which new code would affect an open flow. Later releases may add more.
type FindingType string

// The finding types. All except FindingChanged, FindingUnreached and FindingUnsureIfCancelled make [PreviewReport.Err]
// return an error.
const (
	// FindingStuck means that the new code would fail on the next replay, or would decline the flow (see
	// [FlowKind.Versioned]).
	FindingStuck FindingType = "stuck"
	// FindingStuckIfCancelled means that the flow would be stuck if it were cancelled, until different code is
	// deployed.
	FindingStuckIfCancelled FindingType = "stuck if cancelled"
	// FindingLateCall means that the flow would make a new call at a point that it has already passed.
	FindingLateCall FindingType = "late call"
	// FindingEndsEarly means that the function would return before the replay reaches the flow's current position.
	FindingEndsEarly FindingType = "ends early"
	// FindingReadsZero means that a field of a stored value appears to have been renamed, so it would be read as zero.
	FindingReadsZero FindingType = "reads zero"
	// FindingNoFunction means that no function is registered for the kind of the flow.
	FindingNoFunction FindingType = "no function"
	// FindingNotPlayed means that the preview could not complete the replay.
	FindingNotPlayed FindingType = "not played"
	// FindingSplitSince means that two [Flow.Since] calls with the same name would return different results.
	FindingSplitSince FindingType = "split since"
	// FindingDropsField means that the next [FlowKind.Again] would drop an argument field that an earlier Again passed
	// on.
	FindingDropsField FindingType = "drops field"
	// FindingUndoesOtherWork means that a flow has undo functions, and the new code passes different arguments to a
	// named child that has already started.
	FindingUndoesOtherWork FindingType = "undoes other work"
	// FindingSkipsWork means that a flow would skip a stored step or child, for example after a change guarded
	// by Since is rolled back.
	FindingSkipsWork FindingType = "skips work"
	// FindingChanged means that a wait or a call's arguments differ from what is stored, but the flow would continue.
	FindingChanged FindingType = "changed"
	// FindingUnreached means that the function would skip a stored call.
	FindingUnreached FindingType = "unreached"
	// FindingUnsureIfCancelled means that an undo function is no longer registered at the same point in the flow.
	FindingUnsureIfCancelled FindingType = "unsure if cancelled"
)

// Finding describes one effect that new code would have on unfinished flows of one kind.
type Finding struct {
	// Kind is the name of the flows' kind.
	Kind string
	Type FindingType
	// Text is a sentence such as: would run the new step "audit", although they are past it
	Text string
	// Guess is true if the finding depends on the empty placeholder result that the preview used for a new call.
	Guess bool
	// Accepted is set by [PreviewReport.Accept].
	Accepted bool
	// Flows lists all affected flows, newest run first.
	Flows []PreviewedFlow
}

// Fails reports whether the finding makes [PreviewReport.Err] return an error. A finding with Guess set does so only if
// it prevented the preview from completing the replay.
func (f Finding) Fails() bool {
	harmless := f.Type == FindingChanged || f.Type == FindingUnreached || f.Type == FindingUnsureIfCancelled || (f.Guess && f.Type != FindingNotPlayed)
	return !harmless && !f.Accepted
}

// PreviewedFlow names a flow in a [Finding].
type PreviewedFlow struct {
	// ID is the flow's job ID, as in [JobStatus].
	ID string
	// Unique is the unique key of the flow's run, if any.
	Unique string
	// Path is the flow's path within its run. It is empty if the flow was submitted on its own or has no name.
	Path string
}

// String returns the unique key and path if available, and otherwise the ID.
func (f PreviewedFlow) String() string {
	switch {
	case f.Unique != "" && f.Path != "":
		return f.Unique + "/" + f.Path
	case f.Unique != "" && strings.HasSuffix(f.ID, "/1"):
		return f.Unique
	}
	return f.ID
}

// PreviewedKind counts the flows of one kind in a [PreviewReport].
type PreviewedKind struct {
	Kind string
	// Flows is the number of unfinished flows, and Unchanged is the number without findings.
	Flows, Unchanged int
}

// PreviewReport is the result of [Worker.Preview]. Print it for a readable summary, and check Err in your deploy
// pipeline.
type PreviewReport struct {
	// Kinds lists the kinds of the matching flows, sorted by name.
	Kinds []PreviewedKind
	// Findings are sorted by kind, and then by the number of affected flows, highest first.
	Findings []Finding

	askedKind string
	acceptErr error // set if Accept was given an empty text
}

// Accept marks findings as intentional, so that Err ignores them. It accepts every finding whose Text contains one of
// the given strings, such as `new step "audit"`. It returns the report.
func (r *PreviewReport) Accept(texts ...string) *PreviewReport {
	for _, text := range texts {
		if strings.TrimSpace(text) == "" {
			r.acceptErr = invalid(errors.New("preview: Accept was given an empty string, which would match every finding; pass part of the text of the finding to accept"))
			continue
		}
		for i := range r.Findings {
			if strings.Contains(r.Findings[i].Text, text) {
				r.Findings[i].Accepted = true
			}
		}
	}
	return r
}

// Of returns the findings for the flow with the given job ID. For a flow that was submitted on its own, you can also
// pass the run ID.
func (r *PreviewReport) Of(id string) []Finding {
	if !strings.Contains(id, "/") {
		id += "/1"
	}
	var findings []Finding
	for _, finding := range r.Findings {
		if slices.ContainsFunc(finding.Flows, func(f PreviewedFlow) bool { return f.ID == id }) {
			findings = append(findings, finding)
		}
	}
	return findings
}

// Err returns an error if the code should not be deployed as it is: see [Finding.Fails]. It returns nil if no flow has matched.
func (r *PreviewReport) Err() error {
	var failing []Finding
	for _, finding := range r.Findings {
		if finding.Fails() {
			failing = append(failing, finding)
		}
	}
	if r.acceptErr != nil || len(failing) == 0 {
		return r.acceptErr
	}
	first := failing[0]
	text := fmt.Sprintf("%s of kind %q %s", english.Count(len(first.Flows), "open flow"), first.Kind, first.Text)
	if len(failing) > 1 {
		text += fmt.Sprintf(" (and %s)", english.Count(len(failing)-1, "other finding"))
	}
	return fmt.Errorf("preview: %s; change the code, or call Accept if the finding is intentional", text)
}

const (
	// shownFindings bounds the lines of a kind. The text of a panic may differ for every flow.
	shownFindings = 20
	// shownFlows is how many flows a line names.
	shownFlows = 2
	// alignedWidth is the longest text that widens the column of texts. A longer one only moves the flows of its own line.
	alignedWidth = 80
)

// String formats the report with one line per kind, followed by one line per finding.
func (r *PreviewReport) String() string {
	if len(r.Kinds) == 0 && r.askedKind != "" {
		return fmt.Sprintf("%s: no open flows match, so nothing was checked", r.askedKind)
	}
	if len(r.Kinds) == 0 {
		return "no open flows match, so nothing was checked"
	}
	var lines []string
	for _, kind := range r.Kinds {
		verb := "go"
		if kind.Unchanged == 1 {
			verb = "goes"
		}
		lines = append(lines, fmt.Sprintf("%s: %s; %s %s on unchanged", kind.Kind, english.Count(kind.Flows, "open flow"), english.Number(kind.Unchanged), verb))
		findings := slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool { return f.Kind != kind.Kind })
		lines = append(lines, findingLines(findings)...)
	}
	return strings.Join(lines, "\n")
}

// findingLines returns the lines for the findings of one kind.
func findingLines(findings []Finding) []string {
	shown := findings[:min(len(findings), shownFindings)]
	texts := make([]string, len(shown))
	countWidth, textWidth := 0, 0
	for i, finding := range shown {
		texts[i] = finding.Text
		if finding.Accepted {
			texts[i] += " (accepted)"
		}
		countWidth = max(countWidth, len(english.Number(len(finding.Flows))))
		if len(texts[i]) <= alignedWidth {
			textWidth = max(textWidth, len(texts[i]))
		}
	}
	var lines []string
	for i, finding := range shown {
		var examples []string
		for _, example := range finding.Flows[:min(len(finding.Flows), shownFlows)] {
			examples = append(examples, example.String())
		}
		if len(finding.Flows) > shownFlows {
			examples = append(examples, "…")
		}
		lines = append(lines, fmt.Sprintf("  %*s  %-*s  %s", countWidth, english.Number(len(finding.Flows)), textWidth, texts[i], strings.Join(examples, ", ")))
	}
	if len(findings) > len(shown) {
		lines = append(lines, "  and "+english.Count(len(findings)-len(shown), "other finding"))
	}
	return lines
}

// previewTally gathers the findings of one flow after the other.
type previewTally struct {
	report   PreviewReport
	flows    int
	kinds    map[string]int    // the index of each kind in report.Kinds
	findings map[[2]string]int // the index in report.Findings, by kind and text
}

func newPreviewTally(askedKind string) *previewTally {
	return &previewTally{report: PreviewReport{askedKind: strings.TrimPrefix(askedKind, flow.Prefix)}, kinds: map[string]int{}, findings: map[[2]string]int{}}
}

// add counts a flow, and returns how many there are so far.
func (t *previewTally) add(open *heddlev1.OpenFlow, findings []Finding) int {
	r := &t.report
	kind := strings.TrimPrefix(open.GetJob().GetKind(), flow.Prefix)
	if _, known := t.kinds[kind]; !known {
		t.kinds[kind] = len(r.Kinds)
		r.Kinds = append(r.Kinds, PreviewedKind{Kind: kind})
	}
	counts := &r.Kinds[t.kinds[kind]]
	counts.Flows++
	if len(findings) == 0 {
		counts.Unchanged++
	}
	for _, finding := range findings {
		key := [2]string{kind, finding.Text}
		if _, known := t.findings[key]; !known {
			t.findings[key] = len(r.Findings)
			r.Findings = append(r.Findings, finding)
		}
		group := &r.Findings[t.findings[key]]
		group.Flows = append(group.Flows, PreviewedFlow{ID: open.GetId(), Unique: open.GetUnique(), Path: open.GetPath()})
	}
	t.flows++
	return t.flows
}

// sorted returns the finished report.
func (t *previewTally) sorted() *PreviewReport {
	r := t.report
	slices.SortFunc(r.Kinds, func(a, b PreviewedKind) int { return cmp.Compare(a.Kind, b.Kind) })
	slices.SortStableFunc(r.Findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(len(b.Flows), len(a.Flows)))
	})
	return &r
}
