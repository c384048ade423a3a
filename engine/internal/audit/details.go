package audit

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// Details is what only the log says of a change, so that somebody can repeat it after a restore.
// It has no paths, names of calls, unique keys, search words, notes or payloads, since those may name a person.
type Details struct {
	// Nodes is empty if the change was made to whole runs. Otherwise it takes the place of the entry's runs.
	Nodes []uid.Job
	// FirstRuns has the first run of each flow that Again has continued, by its later run. A backup may know only the first.
	FirstRuns map[uid.Workflow]uid.Workflow
	// Options are words such as "fresh" and "signal=paid".
	Options []string
	// List has the values of the request's field ListName, which may be too many for one line.
	ListName string
	List     []string
}

// DetailsOf returns the options and the list of a request.
func DetailsOf(request proto.Message) Details {
	var d Details
	d.addFields(request.ProtoReflect())
	return d
}

func (d *Details) addFields(message protoreflect.Message) {
	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); message.Has(field) {
			d.addField(field, message.Get(field))
		}
	}
}

// addField takes a text only from the fields that it names, so that a new field cannot bring a payload into the log.
func (d *Details) addField(field protoreflect.FieldDescriptor, value protoreflect.Value) {
	name := string(field.Name())
	switch {
	case field.IsList() && slices.Contains([]string{"keys", "rows", "except", "numbers", "other_nodes"}, name):
		d.ListName = name
		for i := range value.List().Len() {
			d.List = append(d.List, value.List().Get(i).String())
		}
	case name == "despite": // its values are names, which may identify people
		d.Options = append(d.Options, name)
	case field.IsList(), field.IsMap():
	case field.Kind() == protoreflect.BoolKind, name == "reject":
		d.Options = append(d.Options, name)
	case name == "signal", name == "to_signal", name == "to_id", name == "try_first":
		d.addOption(name, value.String())
	case name == "step", name == "from_call":
		d.AddCall()
	case name == "overlap" && field.Kind() == protoreflect.EnumKind:
		d.addOption(name, heddlev1.Overlap(value.Enum()).String())
	case field.Kind() == protoreflect.MessageKind:
		d.addMessage(name, value.Message())
	}
}

func (d *Details) addMessage(name string, message protoreflect.Message) {
	switch m := message.Interface().(type) {
	case *timestamppb.Timestamp:
		d.addOption(name, m.AsTime().Format(time.RFC3339))
	case *durationpb.Duration:
		d.addOption(name, m.AsDuration().String())
	case *heddlev1.Move:
		if m.GetQueue() != "" {
			d.addOption("queue", m.GetQueue())
		}
		if m.GetPriority() != 0 {
			d.addOption("priority", fmt.Sprint(m.GetPriority()))
		}
	case *heddlev1.UnreadSelection:
		d.addFields(message)
	}
}

// AddCall notes that the change was made to a step or to a call of a flow. It leaves out the name, which may be "mail ada@example.com".
func (d *Details) AddCall() {
	if !slices.Contains(d.Options, "call") {
		d.Options = append(d.Options, "call")
	}
}

func (d *Details) addOption(name, value string) {
	if option := name + "=" + textcut.Excerpt(value); !slices.Contains(d.Options, option) {
		d.Options = append(d.Options, option)
	}
}

// attributes returns the keys and values that the details add to a line about these runs, nodes and items of the list.
func (d *Details) attributes(runs []uid.Workflow, nodes []uid.Job, items []string) (attributes []any) {
	if len(nodes) > 0 {
		attributes = append(attributes, "nodes", textsOf(nodes))
	}
	var firstRuns []uid.Workflow
	for _, run := range runs {
		if first, isContinued := d.FirstRuns[run]; isContinued && !slices.Contains(firstRuns, first) {
			firstRuns = append(firstRuns, first)
		}
	}
	if len(firstRuns) > 0 {
		attributes = append(attributes, "first_runs", textsOf(firstRuns))
	}
	if len(d.Options) > 0 {
		attributes = append(attributes, "options", d.Options)
	}
	if len(items) > 0 {
		attributes = append(attributes, d.ListName, items)
	}
	return attributes
}

// RunsOf returns the runs that some nodes belong to, each once.
func RunsOf(nodes []uid.Job) []uid.Workflow {
	runs := make([]uid.Workflow, len(nodes))
	for i, node := range nodes {
		runs[i] = node.Workflow
	}
	slices.SortFunc(runs, uid.Compare)
	return slices.Compact(runs)
}

func textsOf[T fmt.Stringer](ids []T) []string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = id.String()
	}
	return texts
}
