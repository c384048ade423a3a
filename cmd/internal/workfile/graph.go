package workfile

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/text/english"
)

// templateName is that of the first job in the batch of an entry with rows.
const templateName = builtin.TemplateName

// Graph is the nodes and edges of a file. An entry with rows becomes a batch of its name, which holds:
//
//	template     the Record with the arguments; the rows wait for it
//	left-out-1   the Records with the rows that have no job
//	stage-1      a batch with a job for each row; it is called rows if there are no stages
//	pause-1      a sleep or a question
//	stage-2
//
// An entry that runs another file becomes a batch too. It holds the job that reads the file, and later the file's entries.
type Graph struct {
	// Nodes is their number.
	Nodes int

	parts []part
	edges []*heddlev1.Edge
}

// part is one node, or the jobs of the next so many rows or records of an entry.
type part struct {
	node       *heddlev1.NodeSpec
	firstStage bool

	entry     *Entry
	count     int
	records   bool
	container int32
	// For jobs that are added by themselves, path is that of the container, and after are their parents.
	path  string
	after []*heddlev1.ParentRef
}

// Graph returns the graph of a file whose rows have been read.
func (f *File) Graph() (*Graph, error) {
	g := &Graph{}
	numbers := map[string]int32{}
	for _, e := range f.Entries {
		n := &heddlev1.NodeSpec{Name: e.Name, Join: e.Need}
		numbers[e.Name] = g.add(n)
		var err error
		switch {
		case e.Wait != nil:
			wait := &heddlev1.NodeSpec_Wait{}
			wait.Wait, err = e.Waiting()
			n.Node = wait
		case e.Run != nil:
			n.Node = &heddlev1.NodeSpec_Batch{Batch: &heddlev1.BatchSpec{}}
			job := &heddlev1.NodeSpec_Job{}
			job.Job, err = e.job(e.template(), rows.Row{}, "")
			g.add(&heddlev1.NodeSpec{Name: e.Run.jobName(), Container: numbers[e.Name], Node: job})
		case e.Each == nil:
			job := &heddlev1.NodeSpec_Job{}
			job.Job, err = e.job(e.template(), rows.Row{}, "")
			n.Node = job
		default:
			n.Node = &heddlev1.NodeSpec_Batch{Batch: &heddlev1.BatchSpec{}}
			err = g.addRows(e, numbers[e.Name])
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", e.Name, err)
		}
	}
	for _, e := range f.Entries {
		for _, p := range e.After {
			g.link(numbers[p.Name], numbers[e.Name], p.On)
		}
	}
	g.keepOutline(f)
	return g, nil
}

func (g *Graph) add(n *heddlev1.NodeSpec) (number int32) {
	g.parts = append(g.parts, part{node: n})
	g.Nodes++
	return int32(g.Nodes)
}

// LargestArgs returns the size of the largest arguments of a single job or a template.
func (g *Graph) LargestArgs() (size int) {
	for _, p := range g.parts {
		size = max(size, len(p.node.GetJob().GetArgs()))
	}
	return size
}

func (g *Graph) link(parent, child int32, on uint32) {
	g.edges = append(g.edges, &heddlev1.Edge{Parent: parent, Child: child, On: on})
}

func (g *Graph) addRows(e *Entry, batch int32) error {
	t := e.template()
	recheck, err := e.recheckOfList()
	if err != nil {
		return err
	}
	record, err := e.record(templateName, placeholder.JSON(FirstRecord{rows.Record{Template: *t, List: &e.Rows.List}, recheck}))
	if err != nil {
		return err
	}
	record.Container = batch
	before := g.add(record)
	g.parts = append(g.parts, part{entry: e, records: true, count: e.Rows.Records, container: batch, path: e.Path()})
	g.Nodes += e.Rows.Records
	if !placeholder.Ready(e.Kind) {
		// No ready-made worker may be there. Records that wait for what never happens are kept all the same.
		for n := before; n <= int32(g.Nodes); n++ {
			g.link(int32(g.Nodes+1), n, outcomes["skipped"])
		}
		before = 0
		g.parts[len(g.parts)-1].after = []*heddlev1.ParentRef{Parent{Name: e.Path() + "/" + e.stageName(0), On: outcomes["skipped"]}.ref()}
	}
	stages := e.Stages()
	for i, size := range stages {
		last := i == len(stages)-1
		stage := g.add(&heddlev1.NodeSpec{Name: e.stageName(i), Container: batch, Hold: !last, Node: e.Each.batch()})
		g.parts[len(g.parts)-1].firstStage = i == 0
		if before != 0 {
			g.link(before, stage, outcomes["succeeded"])
		}
		g.parts = append(g.parts, part{entry: e, count: size, container: stage, path: e.Path() + "/" + e.stageName(i)})
		g.Nodes += size
		before = stage
		if last || e.Each.Pause == nil && !e.Each.Ask {
			continue
		}
		wait := &heddlev1.WaitSpec{For: e.Each.Pause}
		if e.Each.Ask {
			wait.Question = &heddlev1.Question{Title: fmt.Sprintf("Stage %d of %s has succeeded. Continue with %s?", i+1, e.Name, english.Count(stages[i+1], "more row"))}
		}
		before = g.add(&heddlev1.NodeSpec{Name: fmt.Sprintf("pause-%d", i+1), Container: batch, Node: &heddlev1.NodeSpec_Wait{Wait: wait}})
		g.link(stage, before, outcomes["succeeded"])
	}
	return nil
}

func (each *Each) batch() *heddlev1.NodeSpec_Batch {
	return &heddlev1.NodeSpec_Batch{Batch: &heddlev1.BatchSpec{ToleranceCount: each.count, TolerancePercent: each.percent}}
}

// record returns the job of a Record. It goes where the first row goes, since a worker must be there.
func (e *Entry) record(name string, args []byte) (*heddlev1.NodeSpec, error) {
	var row rows.Row
	if e.Rows.Jobs > 0 {
		row = e.Rows.Samples[0]
	}
	first, err := e.spec(e.template().Preview(row.Used))
	if err != nil && e.Rows.Jobs > 0 { // An empty list lacks the cells for a queue, and uses the default.
		return nil, err
	}
	job := &heddlev1.JobSpec{Kind: placeholder.Kind, Queue: first.GetQueue(), Priority: first.GetPriority(), Args: args}
	return &heddlev1.NodeSpec{Name: name, Node: &heddlev1.NodeSpec_Job{Job: job}}, nil
}

// A chunk is full with so many bytes. An engine takes messages of 4 MiB, and a job can add 1 MiB.
const chunkBytes = 512 << 10

// Chunks calls send with the nodes in their order, and last with the edges. It can be called again.
func (g *Graph) Chunks(send func(chunk *heddlev1.Graph, last bool) error) error {
	parents, children := map[int32]int32{}, map[int32]int32{}
	for _, e := range g.edges {
		parents[e.GetChild()]++
		children[e.GetParent()]++
	}
	chunk, size, number := &heddlev1.Graph{}, 0, int32(0)
	put := func(n *heddlev1.NodeSpec) error {
		number++
		n.Parents, n.Children = parents[number], children[number]
		chunk.Nodes = append(chunk.Nodes, n)
		size += proto.Size(n)
		if size < chunkBytes {
			return nil
		}
		full := chunk
		chunk, size = &heddlev1.Graph{}, 0
		return send(full, false)
	}
	if err := g.eachNode(func(_ part, n *heddlev1.NodeSpec) error { return put(n) }); err != nil {
		return err
	}
	chunk.Edges = g.edges
	return send(chunk, true)
}

// eachNode calls put with the nodes in their order, and with the part that each is from.
func (g *Graph) eachNode(put func(part, *heddlev1.NodeSpec) error) error {
	var jobs *rowJobs
	for _, p := range g.parts {
		var err error
		var next func() (*heddlev1.NodeSpec, error)
		switch {
		case p.node != nil:
			err = put(p, p.node)
		case p.records:
			jobs = p.entry.rowJobs()
			next = jobs.leftOut
		default:
			next = jobs.row
		}
		for i := 0; i < p.count && err == nil; i++ {
			var n *heddlev1.NodeSpec
			n, err = next()
			if err == nil {
				n.Container = p.container
				err = put(p, n)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rowJobs makes the jobs of an entry's rows and records, one after the other.
type rowJobs struct {
	entry               *Entry
	template            *placeholder.Template
	readRow, readRecord func(any) error
	records             int // so far
}

func (e *Entry) rowJobs() *rowJobs {
	return &rowJobs{entry: e, template: e.template(), readRow: e.Rows.kept.reader(), readRecord: e.Rows.records.reader()}
}

func (j *rowJobs) row() (*heddlev1.NodeSpec, error) {
	var row rows.Row
	if err := j.readRow(&row); err != nil {
		return nil, err
	}
	row.Alias = j.entry.file.Aliases.Of(row.ID)
	job, err := j.entry.job(j.template, row, j.entry.file.path(j.entry.Name)+"/"+templateName)
	// People look for a mail by its address. Only the job's name becomes a tag: tags are never hidden from viewers.
	if o := job.GetOptions(); job.GetKind() == "smtp" && strings.Contains(row.ID, "@") && len(o.GetTags()) < bounds.Tags && !slices.Contains(o.GetTags(), row.JobName()) {
		o.Tags = append(o.Tags, row.JobName())
	}
	return &heddlev1.NodeSpec{Name: row.JobName(), Node: &heddlev1.NodeSpec_Job{Job: job}}, err
}

func (j *rowJobs) leftOut() (*heddlev1.NodeSpec, error) {
	var args json.RawMessage
	if err := j.readRecord(&args); err != nil {
		return nil, err
	}
	j.records++
	return j.entry.record(fmt.Sprint(rows.LeftOutRecord, j.records), args)
}

// forever is how long the keys of files are held. From 100 years on, the engine never frees a key.
const forever = 20 * bounds.Duration

// Header returns the submission of a file, without its graph and its id.
func (f *File) Header() *heddlev1.Submission {
	s := &heddlev1.Submission{Name: f.Name, Unique: f.Once, Headers: f.runHeaders(), Tenant: f.Tenant}
	if f.Once != "" {
		s.UniqueFor = durationpb.New(forever)
	}
	return s
}

// Submission returns all of a file in one message. That is for files without rows, or with few.
func (f *File) Submission() (*heddlev1.Submission, error) {
	g, err := f.Graph()
	if err != nil {
		return nil, err
	}
	s, whole := f.Header(), &heddlev1.Graph{}
	s.Work = &heddlev1.Submission_Graph{Graph: whole}
	return s, g.Chunks(func(chunk *heddlev1.Graph, _ bool) error {
		whole.Nodes, whole.Edges = append(whole.Nodes, chunk.GetNodes()...), chunk.GetEdges()
		return nil
	})
}
