package history

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"sync"

	heddle "github.com/heddle-io/heddle/sdk"
)

// A pipeline is a random graph of stages, for the check of the out-of-date list. Each job writes a value that depends
// on the values of all its inputs, so a job that keeps an early or partial input has a wrong value at the end.
type pipeline struct {
	seed     uint64
	workflow *heddle.Workflow
	// jobs are in an order in which they can run.
	jobs []pipelineJob
	// outages are the jobs that fail in each phase. Phase 0 is the submission, and each repair starts another.
	outages []jobSpan
	// description has a line for each stage, outage and repair.
	description []string

	mu     sync.Mutex
	phase  int
	values []uint64
}

type pipelineJob struct {
	path   string
	inputs []jobSpan
}

// jobSpan is the part pipeline.jobs[from:to].
type jobSpan struct{ from, to int }

type pipelineStage struct {
	name string
	node heddle.Parent
	// finished is the dependency on any outcome of the stage.
	finished heddle.Parent
	jobs     jobSpan
}

type pipelineArgs struct {
	Seed uint64
	Job  int
}

var pipelineKind = heddle.NewKind[pipelineArgs, heddle.None]("pipeline")

// maxStageItems is large enough that an outage can fail dozens of a batch's first members, and still spare others.
const maxStageItems = 60

func generatePipeline(seed uint64) *pipeline {
	d := newDice(seed)
	p := &pipeline{seed: seed, workflow: heddle.NewWorkflow("pipeline")}
	var stages []pipelineStage
	for range 2 + d.IntN(3) {
		stages = append(stages, p.addStage(d, stages))
	}
	for len(p.outages) == 0 || len(p.outages) < 3 && d.chance(25) {
		boundary := 1 + d.IntN(len(stages)-1)
		before, after := stages[boundary-1].jobs, stages[boundary].jobs
		outage := jobSpan{before.from + d.IntN(before.to-before.from), after.from + d.IntN(after.to-after.from+1)}
		p.describef("outage in phase %d: %s to %s", len(p.outages), p.jobs[outage.from].path, p.jobs[outage.to-1].path)
		p.outages = append(p.outages, outage)
	}
	p.values = make([]uint64, len(p.jobs))
	return p
}

// addStage adds a job, a flat batch or a batch of batches. It follows the last stage, and sometimes others too.
func (p *pipeline) addStage(d dice, earlier []pipelineStage) pipelineStage {
	stage := pipelineStage{name: fmt.Sprint("stage", len(earlier)), jobs: jobSpan{from: len(p.jobs)}}
	var parents []heddle.Parent
	var inputs []jobSpan
	var edges []string
	for i, other := range earlier {
		if i < len(earlier)-1 && !d.chance(30) {
			continue
		}
		parent, edge := other.node, other.name
		if d.chance(75) {
			parent, edge = other.finished, other.name+".On(Finished)"
		}
		parents, inputs, edges = append(parents, parent), append(inputs, other.jobs), append(edges, edge)
	}
	shape := pick(d, "job", "flat batch", "flat batch", "nested batch", "nested batch")
	if shape == "job" {
		job := p.workflow.Add(p.newJob("", stage.name, inputs)).After(parents...)
		stage.node, stage.finished = job, job.On(heddle.Finished)
	} else {
		batch := p.workflow.Batch(stage.name, heddle.BatchOptions{Concurrency: pick(d, 0, 0, 10)}).After(parents...)
		stage.node, stage.finished = batch, batch.On(heddle.Finished)
		for i := range 1 + d.IntN(maxStageItems) {
			if name := fmt.Sprint("item", i); shape == "flat batch" {
				batch.Add(p.newJob(stage.name+"/", name, inputs))
			} else {
				p.fillItem(d, batch.Batch(name), stage.name+"/"+name+"/", inputs)
			}
		}
	}
	stage.jobs.to = len(p.jobs)
	p.describef("%s: %s, %d jobs, after %v", stage.name, shape, stage.jobs.to-stage.jobs.from, edges)
	return stage
}

// fillItem adds a job to an inner batch, and sometimes a second job that follows the first.
func (p *pipeline) fillItem(d dice, item *heddle.Batch, prefix string, inputs []jobSpan) {
	first := item.Add(p.newJob(prefix, "first", inputs))
	if d.uses("second jobs", 50) {
		inputs = append([]jobSpan{{len(p.jobs) - 1, len(p.jobs)}}, inputs...)
		item.Add(p.newJob(prefix, "second", inputs)).After(first.On(pick(d, heddle.Succeeded, heddle.Finished)))
	}
}

func (p *pipeline) newJob(prefix, name string, inputs []jobSpan) heddle.Job {
	p.jobs = append(p.jobs, pipelineJob{path: prefix + name, inputs: inputs})
	return pipelineKind.Job(pipelineArgs{p.seed, len(p.jobs) - 1}, heddle.JobOptions{Name: name})
}

func (p *pipeline) describef(format string, args ...any) {
	p.description = append(p.description, fmt.Sprintf(format, args...))
}

// valueOf computes a job's value from those of its inputs. An input that has not run yet is zero.
func (j *pipelineJob) valueOf(values []uint64) uint64 {
	hash := fnv.New64a()
	fmt.Fprint(hash, j.path)
	for _, input := range j.inputs {
		fmt.Fprint(hash, values[input.from:input.to])
	}
	return hash.Sum64()
}

func (p *pipeline) handle(job int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.phase < len(p.outages) && p.outages[p.phase].from <= job && job < p.outages[p.phase].to {
		return heddle.NoRetry(errors.New("outage"))
	}
	p.values[job] = p.jobs[job].valueOf(p.values)
	return nil
}

func (p *pipeline) startPhase() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.phase++
}

// pipelineOperator has the two commands that Heddle advises. retry returns the engine's notes.
type pipelineOperator struct {
	client *heddle.Client
	retry  func(ctx context.Context, runID string) (notes []string, err error)
	rerun  func(ctx context.Context, runID string, nodes []int32) error
}

// followAdvice submits the pipeline, and repairs it until it has succeeded and nothing is listed as out of date.
func (p *pipeline) followAdvice(ctx context.Context, operator pipelineOperator) error {
	run, err := operator.client.Submit(ctx, p.workflow)
	if err != nil {
		return err
	}
	const maxRepairs = 10
	hasWarned := false
	for range maxRepairs {
		outcome, err := run.Wait(ctx)
		if err != nil {
			return err
		}
		status, err := run.Get(ctx)
		if err != nil {
			return err
		}
		var nodes []int32
		for _, node := range status.OutOfDate {
			nodes = append(nodes, int32(node.Node))
		}
		p.startPhase()
		switch {
		case status.MoreOutOfDate:
			return errors.New("the out-of-date list is incomplete")
		case len(nodes) > 0 && !hasWarned:
			return fmt.Errorf("no retry has warned that %v would be out of date", status.OutOfDate)
		case outcome != heddle.Succeeded:
			var notes []string
			notes, err = operator.retry(ctx, run.ID())
			hasWarned = hasWarned || strings.Contains(strings.Join(notes, " "), "will be out of date")
			p.describef("recommended repair: %q", notes)
		case len(nodes) > 0:
			err = operator.rerun(ctx, run.ID(), nodes)
			p.describef("rerun of %v", status.OutOfDate)
		default:
			return p.compareWithoutOutage()
		}
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("the run still needs a repair after %d repairs", maxRepairs)
}

func (p *pipeline) compareWithoutOutage() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	want := make([]uint64, len(p.jobs))
	var wrong []string
	for i := range p.jobs {
		want[i] = p.jobs[i].valueOf(want)
		if p.values[i] != want[i] {
			wrong = append(wrong, p.jobs[i].path)
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("nothing is listed as out of date, but %d results differ from a run without the outage, first %s", len(wrong), wrong[0])
	}
	return nil
}
