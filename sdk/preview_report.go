package heddle

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// FindingType is a way in which new code would affect an open flow. Later releases may add more.
type FindingType string

// The types of findings. All but the last three make [PreviewReport.Err] fail.
const (
	// FindingStuck means that the next round would fail through the code, or decline the flow: see [FlowKind.Versioned].
	FindingStuck FindingType = "stuck"
	// FindingStuckIfCancelled means that a cancel would have to wait for other code.
	FindingStuckIfCancelled FindingType = "stuck if cancelled"
	// FindingLateCall means that the flow would make a new call, although it is past that line.
	FindingLateCall FindingType = "late call"
	// FindingEndsEarly means that the function would return before it gets to where the flow is.
	FindingEndsEarly FindingType = "ends early"
	// FindingReadsZero means that a stored value seems to have a field that was renamed.
	FindingReadsZero FindingType = "reads zero"
	// FindingNoFunction means that no function is registered for the kind of the flow.
	FindingNoFunction FindingType = "no function"
	// FindingNotPlayed means that the preview could not play the function to its end.
	FindingNotPlayed FindingType = "not played"
	// FindingSplitSince means that one name of [Flow.Since] would be false in one line and true in another.
	FindingSplitSince FindingType = "split since"
	// FindingDropsField means that the next Again would lose a field that an earlier Again has passed on.
	FindingDropsField FindingType = "drops field"
	// FindingUndoesOtherWork means that a flow with undo functions has started a named child with other arguments than it has now.
	FindingUndoesOtherWork FindingType = "undoes other work"
	// FindingSkipsWork means that a strict flow would leave out a stored step or child, as after the rollback of a Since.
	FindingSkipsWork FindingType = "skips work"
	// FindingChanged means that a wait or arguments differ from the stored ones, and that the flow would go on.
	FindingChanged FindingType = "changed"
	// FindingUnreached means that the function would leave out a stored call.
	FindingUnreached FindingType = "unreached"
	// FindingUnsureIfCancelled means that an undo function is no longer where it was.
	FindingUnsureIfCancelled FindingType = "unsure if cancelled"
)

// Finding is one thing that new code would do to some open flows of one kind.
type Finding struct {
	// Kind is the name of the flows' kind.
	Kind string
	Type FindingType
	// Text is a sentence such as: would run the new step "audit", although they are past it
	Text string
	// Guess is true if the finding rests on an empty answer that the preview has made up for a new call.
	Guess bool
	// Accepted is set by [PreviewReport.Accept].
	Accepted bool
	// Flows are all that have the finding, those of the newest run first.
	Flows []PreviewedFlow
}

// Fails reports whether the finding makes [PreviewReport.Err] fail. A guess does not, unless it
// has kept the preview from playing the function.
func (f Finding) Fails() bool {
	harmless := f.Type == FindingChanged || f.Type == FindingUnreached || f.Type == FindingUnsureIfCancelled || (f.Guess && f.Type != FindingNotPlayed)
	return !harmless && !f.Accepted
}

// PreviewedFlow names a flow in a [Finding].
type PreviewedFlow struct {
	// ID is that of the flow's job, as in [JobStatus].
	ID string
	// Unique is the unique key of its run, if that has one.
	Unique string
	// Path is that of the flow in its run. It is empty if the flow was submitted alone, or has no name.
	Path string
}

// String returns the unique key with the path, or else the id.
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
	// Flows is how many are open, and Unchanged how many of them have no finding.
	Flows, Unchanged int
}

// PreviewReport is the result of [Worker.Preview]. Print it for people, and call Err in a pipeline.
type PreviewReport struct {
	// Kinds are those of which open flows have matched, by name.
	Kinds []PreviewedKind
	// Findings are in the order of their kinds. Within a kind, those of the most flows come first.
	Findings []Finding

	askedKind string
	acceptErr error // set if Accept was given an empty text
}

// Accept marks the findings that you intend, so that they no longer make Err fail. It takes those whose Text
// contains one of these texts, such as `new step "audit"`. It returns the report.
func (r *PreviewReport) Accept(texts ...string) *PreviewReport {
	for _, text := range texts {
		if strings.TrimSpace(text) == "" {
			r.acceptErr = invalid(errors.New("preview: Accept has got an empty text, which is in every finding; pass a part of the one that you intend"))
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

// Of returns the findings about one flow, by the id of its job. For a flow that was submitted alone, that of its run will do.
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
	text := fmt.Sprintf("%s of kind %q %s", counted(len(first.Flows), "open flow"), first.Kind, first.Text)
	if len(failing) > 1 {
		text += fmt.Sprintf(" (and %s)", counted(len(failing)-1, "other finding"))
	}
	return fmt.Errorf("preview: %s; change the code, or pass what you intend to Accept", text)
}

const (
	// shownFindings bounds the lines of a kind. The text of a panic may differ for every flow.
	shownFindings = 20
	// shownFlows is how many flows a line names.
	shownFlows = 2
	// alignedWidth is the longest text that widens the column of texts. A longer one only moves the flows of its own line.
	alignedWidth = 80
)

// String returns the report for people: a line for each kind, and below it one for each finding.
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
		lines = append(lines, fmt.Sprintf("%s: %s; %s %s on unchanged", kind.Kind, counted(kind.Flows, "open flow"), withCommas(kind.Unchanged), verb))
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
		countWidth = max(countWidth, len(withCommas(len(finding.Flows))))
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
		lines = append(lines, fmt.Sprintf("  %*s  %-*s  %s", countWidth, withCommas(len(finding.Flows)), textWidth, texts[i], strings.Join(examples, ", ")))
	}
	if len(findings) > len(shown) {
		lines = append(lines, "  and "+counted(len(findings)-len(shown), "other finding"))
	}
	return lines
}

// counted writes a number with its noun, as in "1,204 open flows".
func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return withCommas(n) + " " + noun
}

func withCommas(n int) string {
	text := strconv.Itoa(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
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
