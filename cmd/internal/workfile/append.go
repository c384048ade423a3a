package workfile

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// appendBytes is when a batch of added rows is full, and the same for its records.
const appendBytes = 1 << 20

// Add calls add with the graphs that append the entry's rows to the run, which has so many lists of the entry.
// An append has a size limit, and rows may wait for different things, so they can become several batches, such as
// mails.2 and mails.3. Each graph is whole by itself, and all wait for the question in the first.
func (n *Newcomers) Add(e *Entry, lists int, add func(g *heddlev1.Graph, rows int) error) error {
	groups, err := n.groups(e)
	defer func() {
		for _, group := range groups {
			group.rows.close()
		}
	}()
	if err != nil {
		return err
	}
	a := addition{Entry: e, run: n, jobs: e.rowJobs(), firstBatch: fmt.Sprintf("%s.%d", e.Name, lists+1)}
	first := true
	for _, group := range groups {
		a.own, a.rest, a.jobs.readRow = group.own, group.count, a.noting(group.rows.reader())
		for ; a.rest > 0 || a.jobs.records < e.Rows.Records; first = false {
			lists++
			a.batch = fmt.Sprintf("%s.%d", e.Name, lists)
			before := a.rest
			g, err := a.graph(a.batch, first)
			if err == nil {
				err = add(g, before-a.rest)
			}
			if err != nil {
				return err
			}
			n.HasList(&heddlev1.Batch{Name: a.batch}, &e.Rows.List)
		}
	}
	return nil
}

// AskOnce lets the new rows of all lists share one question, if several lists have some. It reports whether they have.
// Call it when the lists have been read, before Add.
func (n *Newcomers) AskOnce() bool {
	var counts []string
	for _, e := range n.Lists() {
		if e.Rows.Jobs > 0 {
			counts = append(counts, fmt.Sprintf("%s: %s", e.Name, english.Count(e.Rows.Jobs, "new row")))
		}
	}
	if len(counts) < 2 {
		return false
	}
	const maxTextBytes = 8000
	n.shared = &heddlev1.Question{Title: fmt.Sprintf("Add the new rows to %d lists?", len(counts)), Text: clip(strings.Join(counts, "\n"), maxTextBytes)}
	return true
}

// Question returns the name of the question that the added rows wait for. It is empty until Add has made one.
func (n *Newcomers) Question() string { return n.question }

// addition is one call of Add.
type addition struct {
	*Entry
	run  *Newcomers
	jobs *rowJobs
	// firstBatch is the name of the first batch that the call adds.
	firstBatch string

	// These are about the group that is being added.
	own   map[string][]string
	rest  int
	batch string
}

// noting returns a reader of rows that also notes each as a member of the batch that is being made.
func (a *addition) noting(read func(any) error) func(any) error {
	return func(into any) error {
		err := read(into)
		if row, ok := into.(*rows.Row); ok && err == nil {
			row.Alias = a.file.Aliases.Of(row.ID)
			a.run.HasRow(&a.Rows.List, a.batch+"/rows", *row)
		}
		return err
	}
}

// openingWaits returns the waits that keep the added rows until the first rows of their list have started, and somebody has
// said yes. A question that several lists share is asked at once, so each list then has another wait for its turn.
func (a *addition) openingWaits() (waits []*heddlev1.NodeSpec) {
	waitNode := func(suffix string, wait *heddlev1.WaitSpec) *heddlev1.NodeSpec {
		waits = append(waits, &heddlev1.NodeSpec{Name: a.firstBatch + suffix, Node: &heddlev1.NodeSpec_Wait{Wait: wait}})
		return waits[len(waits)-1]
	}
	var turn *heddlev1.NodeSpec
	if a.run.shared == nil {
		turn = waitNode(".ok", &heddlev1.WaitSpec{Question: &heddlev1.Question{Title: fmt.Sprintf("Add %s to %s?", english.Count(a.Rows.Jobs, "new row"), a.Name)}})
		a.run.question = turn.GetName()
	} else {
		if a.run.question == "" {
			a.run.question = waitNode(".ok", &heddlev1.WaitSpec{Question: a.run.shared}).GetName()
		}
		turn = waitNode(".turn", &heddlev1.WaitSpec{For: durationpb.New(time.Millisecond)})
	}
	if placeholder.Ready(a.Kind) {
		turn.After = []*heddlev1.ParentRef{{Path: a.Name + "/" + templateName}}
		return waits
	}
	for _, p := range a.run.order[a.Name].After { // they wait for what the first rows waited for
		turn.After = append(turn.After, p.ref())
	}
	turn.Join = a.run.order[a.Name].Need
	return waits
}

func (a *addition) graph(name string, first bool) (*heddlev1.Graph, error) {
	g, size := &heddlev1.Graph{}, 0
	put := func(in string, n *heddlev1.NodeSpec) {
		n.In, g.Nodes, size = in, append(g.Nodes, n), size+proto.Size(n)
	}
	if first {
		g.Nodes = a.openingWaits()
	}
	w := way{order: a.run.order, own: a.own, batch: name, copies: map[string]string{}}
	parents := append(w.lead(a.Name), &heddlev1.ParentRef{Path: a.run.question})
	if a.run.shared != nil {
		parents = append(parents, &heddlev1.ParentRef{Path: a.firstBatch + ".turn"})
	}
	g.Nodes = append(g.Nodes, w.nodes...)
	put("", &heddlev1.NodeSpec{Name: name, After: parents, Node: &heddlev1.NodeSpec_Batch{Batch: &heddlev1.BatchSpec{}}})
	record, err := a.record(templateName, nil)
	if err != nil {
		return nil, err
	}
	putRecord := func(n *heddlev1.NodeSpec) {
		if !placeholder.Ready(a.Kind) { // see addRows
			n.After = []*heddlev1.ParentRef{Parent{Name: name + "/rows", On: outcomes["skipped"]}.ref()}
		}
		put(name, n)
	}
	putRecord(record)
	list := a.Rows.List
	list.Read, list.Records = list.Read-a.Rows.Jobs, 0
	if !first {
		list.Read, list.LeftOut = 0, nil
	}
	for ; a.jobs.records < a.Rows.Records && size < appendBytes; list.Records++ {
		n, err := a.jobs.leftOut()
		if err != nil {
			return nil, err
		}
		putRecord(n)
	}
	put(name, &heddlev1.NodeSpec{Name: "rows", Node: a.Each.batch()})
	for size = 0; a.rest > 0 && size < appendBytes; a.rest-- {
		n, err := a.jobs.row()
		if err != nil {
			return nil, err
		}
		put(name+"/rows", n)
		list.Read++
	}
	record.GetJob().Args = placeholder.JSON(rows.Record{List: &list})
	return g, nil
}

func (p Parent) ref() *heddlev1.ParentRef {
	ref := &heddlev1.ParentRef{Path: p.Name}
	for bit := uint32(1); bit <= p.On; bit <<= 1 {
		if p.On&bit != 0 {
			ref.On = append(ref.On, heddlev1.Outcome(bit))
		}
	}
	return ref
}
