package workfile

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/placeholder"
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
	a := addition{Entry: e, run: n, jobs: e.rowJobs(), question: fmt.Sprintf("%s.%d.ok", e.Name, lists+1)}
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

// batchesShown is how many batches of a run an engine shows. The account cannot count the rows of further ones.
const batchesShown = 1000

// CheckRoom refuses rows whose files would need more batches than a run with so many has room for.
func (n *Newcomers) CheckRoom(batches int) error {
	var bytes int64
	for _, e := range n.Lists() {
		bytes += e.Rows.FileBytes
	}
	const filesInBatch = appendBytes * 3 / 4 // they grow in base64
	room := int64(max(0, (batchesShown-batches)/2-len(n.Lists()))) * filesInBatch * 9 / 10
	if bytes > room {
		return fmt.Errorf("the new rows attach %d MB, but only %d MB can be added to this run; send them with another once, and list the run's rows in except", bytes/1e6, room/1e6)
	}
	return nil
}

// addition is one call of Add.
type addition struct {
	*Entry
	run      *Newcomers
	jobs     *rowJobs
	question string

	// These are about the group that is being added.
	own   map[string][]string
	rest  int
	batch string
}

// noting returns a reader of rows that also notes each as a member of the batch that is being made.
func (a *addition) noting(read func(any) error) func(any) error {
	return func(into any) error {
		err := read(into)
		if row, ok := into.(*Row); ok && err == nil {
			a.run.HasRow(&a.Rows.List, a.batch+"/rows", *row)
		}
		return err
	}
}

func (a *addition) graph(name string, first bool) (*heddlev1.Graph, error) {
	g, size := &heddlev1.Graph{}, 0
	put := func(in string, n *heddlev1.NodeSpec) {
		n.In, g.Nodes, size = in, append(g.Nodes, n), size+proto.Size(n)
	}
	var after []*heddlev1.ParentRef
	if placeholder.Ready(a.Kind) {
		after = append(after, &heddlev1.ParentRef{Path: a.Name + "/" + templateName})
	} else { // they wait for what the first rows waited for
		for _, p := range a.run.order[a.Name].After {
			after = append(after, p.ref())
		}
	}
	if first {
		q := &heddlev1.Question{Title: fmt.Sprintf("Add %s to %s?", Count(a.Rows.Jobs, "new row"), a.Name)}
		put("", &heddlev1.NodeSpec{Name: a.question, After: after, Node: &heddlev1.NodeSpec_Wait{Wait: &heddlev1.WaitSpec{Question: q}}})
		if !placeholder.Ready(a.Kind) {
			g.Nodes[0].Join = a.run.order[a.Name].Need
		}
	}
	w := way{order: a.run.order, own: a.own, batch: name, copies: map[string]string{}}
	parents := append(w.lead(a.Name), &heddlev1.ParentRef{Path: a.question})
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
	record.GetJob().Args = placeholder.JSON(Record{List: &list})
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
