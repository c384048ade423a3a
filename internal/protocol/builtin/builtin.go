// Package builtin lists the kinds, signals and node names that Heddle itself makes, and says what people see in their place.
// The SDK, the engine and the command line take them from here, and the admin page by generation. It starts no goroutine.
package builtin

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// These names are stored, so they can never change: open flows would be stuck, and a lock would have two keepers.
const (
	KeeperKind   = "flow:sdklock.keeper"
	ClaimKind    = "flow:sdklock.acquire"
	EndedKind    = "heddle.ended"
	SleepKind    = "heddle.sleep"
	SignalKind   = "heddle.signal"
	ApprovalKind = "heddle.approval"
	RefusalKind  = "heddle.submission"
	RecordKind   = "template"
	ReaderKind   = "heddle-run"

	// A claim sends RequestedSignal to the keeper, and gets GrantedSignal. ChangedSignal is for all else, such as a release.
	RequestedSignal = "requested"
	GrantedSignal   = "granted"
	ChangedSignal   = "changed"

	// TemplateName is that of the job that keeps the arguments for the rows of a list.
	TemplateName = "template"
	// RevisionPrefix begins the names of the batches that keep a corrected template. Each has one job, called TemplateName.
	RevisionPrefix = TemplateName + "."
	// LeftOutPrefix begins the names of the jobs that keep the rows that were left out.
	LeftOutPrefix = "left-out-"
)

// FirstStages are the names that the first batch of a list's rows can have. Only records lie between it and the batch of the list.
var FirstStages = []string{"rows", "stage-1"}

// Kind is a kind that Heddle itself makes.
type Kind struct {
	Name string `json:"name"`
	// Shown is what people see in place of the name.
	Shown string `json:"shown"`
	// Awaits completes "waiting for" for a job of the kind, unless that is a time.
	Awaits string `json:"awaits,omitempty"`
	// IsOfLock is true for the kinds of package sdklock. People cannot post to them, and their values skip the codecs.
	IsOfLock bool `json:"isOfLock,omitempty"`
}

// Kinds has all of them.
var Kinds = []Kind{
	{Name: KeeperKind, Shown: "lock", IsOfLock: true},
	{Name: ClaimKind, Shown: "request for a lock", IsOfLock: true},
	{Name: EndedKind, Shown: "wait for a run", Awaits: "another run"},
	{Name: SleepKind, Shown: "sleep"},
	{Name: SignalKind, Shown: "wait for a signal", Awaits: "a signal"},
	{Name: ApprovalKind, Shown: "approval", Awaits: "an approval"},
	{Name: RefusalKind, Shown: "refused submission"},
	{Name: ReaderKind, Shown: "workflow file"},
	{Name: RecordKind, Shown: RecordKind}, // a program may have a kind of this name too, so only IsRecord knows Heddle's jobs
}

// HoldingKinds are the kinds whose worker may hold its jobs for a cause in its own settings, as the ready-made worker
// does with mails when the server refuses its account. It puts such a job off with errcode.Held, and may close a resource
// whose name begins with the kind and a slash. The leader ends both when the workers for the kind change.
var HoldingKinds = []string{"smtp"}

// LockSignals are the signals of the kinds of locks.
var LockSignals = []string{RequestedSignal, GrantedSignal, ChangedSignal}

func kindNamed(name string) (kind Kind, isBuiltin bool) {
	i := slices.IndexFunc(Kinds, func(k Kind) bool { return k.Name == name })
	if i < 0 {
		return Kind{Name: name, Shown: name}, false
	}
	return Kinds[i], true
}

// ShownKind returns what people see for a kind. For one of the user's, that is its name.
func ShownKind(name string) string {
	kind, _ := kindNamed(name)
	return kind.Shown
}

// AwaitedBy returns what a job of a kind is waiting for while its state is scheduled.
func AwaitedBy(name string) string {
	kind, _ := kindNamed(name)
	return cmp.Or(kind.Awaits, "a time")
}

// ShownTitle returns what people see for the title of a problem. Programs get one that begins with the stored kind.
func ShownTitle(title, subject string) string {
	if rest, isOfKind := strings.CutPrefix(title, subject+" "); isOfKind {
		return ShownKind(subject) + " " + rest
	}
	return title
}

var argsOfRow = regexp.MustCompile(`^\{"template":"(?:[^"\\]|\\.)*/template","row":(\{.*?)(?:(\})(?:,"recheck":true)?\})?$`)

// ShownArgs returns what a list shows for the beginning of a job's arguments. For the row of a list, that is its cells.
// For a job with a template of its own it is nothing, since all such jobs begin alike.
func ShownArgs(start string) string {
	if strings.HasPrefix(start, `{"template":{"args":`) {
		return ""
	}
	return argsOfRow.ReplaceAllString(start, "$1$2")
}

// IsLockKind reports whether a kind, with its "flow:", is one of package sdklock.
func IsLockKind(name string) bool {
	kind, _ := kindNamed(name)
	return kind.IsOfLock
}

// IsRecord reports whether a job only keeps a template or left-out rows for the run of a workflow file.
func IsRecord(kind, name string) bool {
	return kind == RecordKind && (name == TemplateName || strings.HasPrefix(name, LeftOutPrefix))
}

// IsInternal reports whether lists for people leave a job out. A wait that is the call of a flow is shown with that flow's calls.
func IsInternal(kind, name string, isCall bool) bool {
	return IsLockKind(kind) || IsRecord(kind, name) || kind == EndedKind && isCall
}
