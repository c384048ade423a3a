package workfile

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/sdk/table"
)

// Entry is an entry of a file's jobs: a job, a batch with a job for each row, a wait, or another file.
type Entry struct {
	Name  string
	After []Parent
	// Need is how many of After must hold. If 0, all must.
	Need int32

	// Kind is empty for a wait.
	Kind string
	// Each and Rows are nil for one job. Rows is also nil before ReadRows.
	Each *Each
	Rows *Rows
	// Wait has the placeholders of its question unfilled.
	Wait *heddlev1.WaitSpec
	// Run is set if the entry runs another file. Its Kind is then placeholder.RunKind.
	Run *Run

	file        *File
	at          *yaml.Node
	title, text placeholder.Text // of the question
	rawArgs     []byte
	args        *placeholder.Args
	rowFiles    map[string]rowFile // by their keys in the arguments
	queue, key  placeholder.Text
	tenant      placeholder.Text
	uses, tags  []placeholder.Text
	priority    int32
	retry       *heddlev1.RetryPolicy
	timeout     *durationpb.Duration
	deadline    *durationpb.Duration
	first       *rows.Record // of the run to which rows are added

	// sleepsInLocalTime is set if the entry sleeps until a time that depends on the file's zone.
	sleepsInLocalTime bool
	// users is set in the list of a series, and has the entries whose cells it reads.
	users []*Entry
	// rowRehearsal checks the rows of a series. It is nil until the first.
	rowRehearsal *rehearsal
}

// Parent is an entry that another one waits for.
type Parent struct {
	Name string `json:"name"`
	// On is the sum of the outcomes, and Words are their names as they were typed.
	On    uint32   `json:"on"`
	Words []string `json:"-"`
	at    *yaml.Node
}

// Each says where the rows of an entry come from, and how they are sent.
type Each struct {
	File string
	// ID is the column that identifies a row. If empty, its number does.
	ID string
	// Sizes are those of the stages before the last. Between two there is a Pause or, with Ask, a question.
	Sizes []int
	Pause *durationpb.Duration
	Ask   bool
	// MayBeEmpty allows a list of which no row gets a job.
	MayBeEmpty bool

	options table.Options
	except  []string
	where   []condition
	recheck recheckMode
	hidden  string
	count   int32 // the tolerance
	percent float64
	at      *yaml.Node
	// hasStarted is set if the list is read for a row of a series that already has its run.
	hasStarted bool
}

var (
	entryKeys = map[string][]string{
		"kind":   {"kind", "args", "after", "need", "each", "stages", "tolerance", "queue", "priority", "key", "tenant", "uses", "tags", "timeout", "deadline", "retry"},
		"ask":    {"ask", "text", "form", "within", "after", "need"},
		"signal": {"signal", "within", "after", "need"},
		"ended":  {"ended", "within", "after", "need"},
		"sleep":  {"sleep", "after", "need"},
		"run":    {"run", "inputs", "skip-bad-rows", "queue", "after", "need"},
	}
	eachKeys   = []string{"file", "id", "sheet", "delimiter", "encoding", "header-row", "ragged", "except", "where", "recheck", "hidden", "empty"}
	stagesKeys = []string{"sizes", "pause"}
	retryKeys  = []string{"attempts", "delay"}
	fieldKeys  = []string{"label", "type", "choices", "required", "value"}

	outcomes     = map[string]uint32{"succeeded": 1, "failed": 2, "cancelled": 4, "skipped": 8, "finished": 7, "always": 15}
	outcomeWords = []string{"succeeded", "failed", "cancelled", "skipped", "finished", "always"}
	fieldTypes   = []string{"text", "lines", "number", "yes-no"} // in the order of heddlev1.FieldType
)

func (r *reader) entry(p pair) *Entry {
	e := &Entry{Name: p.name, file: r.file, at: p.key}
	if !placeholder.IsName(e.Name) || len(e.Name) > 100 || strings.Trim(e.Name, "0123456789") == "" {
		r.fault(p.key, "%q cannot be the name of a job; use up to 100 letters, digits, - and _, and not digits alone", e.Name)
	} else if slices.Contains(placeholder.Sources, e.Name) {
		r.fault(p.key, "%q cannot be the name of a job, because it is reserved for placeholders; choose another", e.Name)
	}
	var sorts []string
	for _, key := range r.pairs(p.value, e.Name) {
		if entryKeys[key.name] != nil {
			sorts = append(sorts, key.name)
		}
	}
	if len(sorts) != 1 {
		r.fault(p.key, "%s needs exactly one of the keys kind, run, ask, signal, ended and sleep", e.Name)
		r.fields(p.value, e.Name, slices.Concat(entryKeys["kind"], entryKeys["ask"][:4], entryKeys["run"][:3], []string{"signal", "ended", "sleep"}))
		return e
	}
	at := r.fields(p.value, e.Name, entryKeys[sorts[0]])
	r.after(e, at["after"], at["need"])
	switch sorts[0] {
	case "kind":
		r.job(e, at)
	case "run":
		r.run(e, at)
	case "ask":
		r.ask(e, at)
	case "signal":
		e.Wait = &heddlev1.WaitSpec{Signal: r.signal(at["signal"]), For: r.duration(at["within"], "within")}
	case "ended":
		e.Wait = &heddlev1.WaitSpec{Ended: r.target(at["ended"]), For: r.duration(at["within"], "within")}
	default:
		r.sleep(e, at["sleep"])
	}
	return e
}

func (r *reader) signal(n *yaml.Node) string {
	name := r.withInputs(n, "signal")
	r.checkNoZeroByte(n, "signal", name)
	if len(name) > bounds.Text {
		r.fault(n, "signal has %d bytes; the limit is %d", len(name), bounds.Text)
	}
	return name
}

func (r *reader) after(e *Entry, n, need *yaml.Node) {
	for _, item := range items(n) {
		if item.Kind != yaml.MappingNode {
			if name, ok := r.needed(item, "after"); ok {
				e.After = append(e.After, Parent{Name: name, On: outcomes["succeeded"], at: item})
			}
			continue
		}
		for _, p := range r.pairs(item, "after") {
			parent := Parent{Name: p.name, at: p.key}
			for _, on := range items(p.value) {
				word := r.choice(on, "after "+p.name, outcomeWords...)
				parent.On, parent.Words = parent.On|outcomes[word], append(parent.Words, word)
			}
			if parent.Words == nil {
				r.fault(p.key, "after: the dependency on %s lists no outcome to wait for; add one of %s", p.name, strings.Join(outcomeWords, ", "))
			}
			e.After = append(e.After, parent)
		}
	}
	if need != nil && len(e.After) == 0 {
		r.fault(need, `"need" sets how many of the "after" conditions must be met, but %s has no "after" key`, e.Name)
	} else {
		e.Need = r.number(need, "need", 1, len(e.After))
	}
}

func (r *reader) ask(e *Entry, at map[string]*yaml.Node) {
	before := len(r.mistakes)
	e.title, e.text = r.text(at["ask"], scope{e, "ask", early}), r.text(at["text"], scope{e, "text", early})
	if isNull(at["ask"]) {
		r.fault(e.at, `"ask" is empty; write the question`)
	}
	q := &heddlev1.Question{Title: "?"}
	for _, p := range r.pairs(at["form"], "form") {
		field := map[string]*yaml.Node{"type": p.value}
		if p.value.Kind == yaml.MappingNode || isNull(p.value) {
			field = r.fields(p.value, "a field", fieldKeys)
		}
		f := &heddlev1.Field{
			Name: p.name, Label: r.scalar(field["label"], "label"), Value: r.scalar(field["value"], "value"),
			Type:     heddlev1.FieldType(max(0, slices.Index(fieldTypes, r.choice(field["type"], "type", fieldTypes...)))),
			Required: r.boolean(field["required"], "required"),
		}
		for _, choice := range items(field["choices"]) {
			f.Choices = append(f.Choices, r.name(choice, "choices"))
		}
		q.Fields = append(q.Fields, f)
	}
	if _, err := approval.Encode(q); err != nil && len(r.mistakes) == before {
		r.fault(at["form"], "form: %v", err)
	}
	e.Wait = &heddlev1.WaitSpec{Question: q, For: r.duration(at["within"], "within")}
}

func (r *reader) job(e *Entry, at map[string]*yaml.Node) {
	e.Kind = r.name(at["kind"], "kind")
	r.checkNoZeroByte(at["kind"], "kind", e.Kind)
	if e.Kind == placeholder.Kind {
		r.fault(at["kind"], "the kind %s is internal, and only stores the arguments of other jobs; choose http, smtp, exec or a custom job kind", e.Kind)
	}
	r.checkRunKind(e, at)
	r.warnOfMisspelledKind(e, at["kind"])
	if at["each"] != nil {
		e.Each = r.each(at["each"])
		r.stages(e.Each, at["stages"])
		r.tolerance(e.Each, at["tolerance"])
	}
	for _, key := range []string{"stages", "tolerance"} {
		if at[key] != nil && e.Each == nil {
			r.fault(at[key], `%s applies only to the rows of a list, but %s has no "each" key`, key, e.Name)
		}
	}
	r.arguments(e, at["args"])
	if e.Each != nil {
		r.checkRecheck(e, e.Each)
	}
	option := func(n *yaml.Node, what string) placeholder.Text { return r.text(n, scope{e, what, early}) }
	e.queue, e.key, e.tenant = option(at["queue"], "queue"), option(at["key"], "key"), option(at["tenant"], "tenant")
	if len(e.tenant) == 0 && r.file.Tenant != "" { // a nested file has no run of its own
		e.tenant = placeholder.Text{{Literal: r.file.Tenant}}
	}
	for _, n := range items(at["uses"]) {
		e.uses = append(e.uses, option(n, "uses"))
	}
	for _, n := range items(at["tags"]) {
		e.tags = append(e.tags, option(n, "tags"))
	}
	if len(e.tags) > bounds.Tags {
		r.fault(at["tags"], "%d tags are over the limit of %d", len(e.tags), bounds.Tags)
	}
	e.priority = r.number(at["priority"], "priority", 1, 4)
	e.timeout, e.deadline = r.duration(at["timeout"], "timeout"), r.duration(at["deadline"], "deadline")
	if at["retry"] == nil {
		return
	}
	retry := r.fields(at["retry"], "retry", retryKeys)
	e.retry = &heddlev1.RetryPolicy{Attempts: r.number(retry["attempts"], "attempts", 1, 1000)}
	for _, n := range items(retry["delay"]) {
		e.retry.Backoff, e.retry.Delays = heddlev1.Backoff_BACKOFF_LIST, append(e.retry.Delays, r.duration(n, "delay"))
		if d := e.retry.Delays[len(e.retry.Delays)-1]; d.AsDuration() > max(e.retry.Max.AsDuration(), 24*time.Hour) {
			e.retry.Max = d // the default would cut it to a day
		}
	}
	if len(e.retry.Delays) > 100 {
		r.fault(retry["delay"], "%d retry delays are over the limit of 100", len(e.retry.Delays))
	}
}

func (r *reader) each(n *yaml.Node) *Each {
	at := map[string]*yaml.Node{"file": n}
	if n.Kind != yaml.ScalarNode {
		at = r.fields(n, "each", eachKeys)
	}
	if at["file"] == nil {
		r.fault(n, `"each" needs a file, such as file: people.xlsx`)
	}
	each := &Each{
		File: r.beside(r.withInputs(at["file"], "file")), ID: r.name(at["id"], "id"), hidden: r.choice(at["hidden"], "hidden", "skip", "use"), at: n,
		options: table.Options{
			Sheet: r.withInputs(at["sheet"], "sheet"), Delimiter: r.name(at["delimiter"], "delimiter"), Encoding: r.name(at["encoding"], "encoding"),
			HeaderRow: int(r.number(at["header-row"], "header-row", 1, math.MaxInt32)), Ragged: r.boolean(at["ragged"], "ragged"),
			StrictWidth: true, AllowCellErrors: true,
		},
	}
	each.MayBeEmpty = r.choice(at["empty"], "empty", "ok") == "ok"
	for _, file := range items(at["except"]) {
		each.except = append(each.except, r.beside(r.withInputs(file, "except")))
	}
	if at["except"] != nil && at["id"] == nil {
		r.fault(at["except"], `"except" excludes rows by ID, but "each" has no id; name the ID column, such as id: email`)
	}
	each.where = r.where(at["where"])
	each.recheck = r.recheck(at)
	return each
}

// maxStages keeps the stages of a list among the batches that the engine shows with its run.
const maxStages = 100

func (r *reader) stages(each *Each, n *yaml.Node) {
	if n == nil {
		return
	}
	at := r.fields(n, "stages", stagesKeys)
	for _, size := range items(at["sizes"]) {
		each.Sizes = append(each.Sizes, int(r.number(size, "sizes", 1, math.MaxInt32)))
	}
	r.warnOfThousands(items(at["sizes"]))
	if len(each.Sizes) == 0 || len(each.Sizes) > maxStages {
		r.fault(n, "stages needs 1 to %d sizes, such as sizes: [100, 5000]", maxStages)
	}
	each.Ask = at["pause"] != nil && at["pause"].Value == "ask"
	if !each.Ask {
		each.Pause = r.duration(at["pause"], "pause")
	}
}

// warnOfThousands warns of sizes such as [1, 1,500], in which a comma was probably meant to group digits.
func (r *reader) warnOfThousands(sizes []*yaml.Node) {
	var joined []int
	for i := 1; i < len(sizes); i++ {
		if before := sizes[i-1]; before.Line == sizes[i].Line && before.Column+len(before.Value)+1 == sizes[i].Column {
			joined = append(joined, i)
		}
	}
	hasSpaces := len(joined) < len(sizes)-1
	for _, i := range joined {
		first, second := sizes[i-1].Value, sizes[i].Value
		if len(second) == 3 && len(first) <= 3 && (hasSpaces || len(first) == 1 || second[0] == '0') {
			r.warn(sizes[i-1], "sizes: %s,%s is read as two sizes; write %[1]s%[2]s for a single size, or put a space after the comma", first, second)
		}
	}
}

func (r *reader) tolerance(each *Each, n *yaml.Node) {
	text, ok := r.needed(n, "tolerance")
	if !ok {
		return
	}
	if number, isPercent := strings.CutSuffix(text, "%"); isPercent {
		percent, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		each.percent, ok = percent, err == nil && percent >= 0 && percent <= 100
	} else {
		count, err := strconv.ParseInt(text, 10, 32)
		each.count, ok = int32(count), err == nil && count >= 0
	}
	if !ok {
		r.fault(n, "tolerance: %q is not a number of jobs such as 10, or a percentage such as 2.5%%", text)
	}
}
