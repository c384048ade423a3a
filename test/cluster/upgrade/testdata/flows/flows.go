package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// Script is the argument of a flow. Its name says in which state the recording finds the flow.
type Script struct {
	Name    string
	Turn    int
	Answers []string
}

type Note struct{ Text, Author string }

var (
	patient = &heddle.Retry{Attempts: 1000, Backoff: heddle.Fixed, Initial: 300 * time.Millisecond}
	Play    = heddle.NewFlowKind[Script, []string]("play", heddle.JobOptions{Retry: patient})
	// Echo runs between the rounds of flows. No worker takes a job in the queue "held" before the recording.
	Echo     = heddle.NewKind[string, string]("echo", heddle.JobOptions{Queue: "jobs", Retry: patient})
	held     = heddle.JobOptions{Queue: "held"}
	Noted    = heddle.NewSignal[Note]("noted")
	Released = heddle.NewSignal[heddle.None]("released")
	// VersionedNoted is Noted, except in a versioned worker.
	VersionedNoted = Noted
)

func echo(_ context.Context, text string) (string, error) {
	if text == "hang" && beforeRecording() {
		select {}
	}
	record("job", text)
	if text == "fail" {
		return "", heddle.NoRetry(errors.New("the job fails"))
	}
	return "echo of " + text, nil
}

// player plays one round of a script, and collects the answers that it gets.
type player struct {
	f *heddle.Flow
	Script
}

func (p *player) got(answer ...any) { p.Answers = append(p.Answers, fmt.Sprint(answer)) }

// step writes the step's key into the ledger, with all answers so far.
func (p *player) step(name string) {
	p.got(heddle.RunStep(p.f, name, func(ctx context.Context) (string, error) {
		if name == "flaky" && beforeRecording() {
			return "", errors.New("not yet")
		}
		record("step", p.Name, name, heddle.StepKey(ctx), p.Answers)
		return name, nil
	}))
}

func (p *player) child(text string, options ...heddle.JobOptions) {
	p.got(Echo.Run(p.f, p.Name+" "+text, options...))
}

// goOn takes three more rounds, with calls whose names the flow may have used before.
func (p *player) goOn() {
	for i := range 3 {
		p.step("work")
		p.child(fmt.Sprint(i))
	}
}

// receiveNotes rejects the notes that have no text.
func (p *player) receiveNotes(signal heddle.Signal[Note], count int) {
	for range count {
		note := signal.Receive(p.f)
		if note.Text == "" {
			p.f.Reply(nil, errors.New("no text"))
			continue
		}
		p.f.Reply(note.Text, nil)
		p.got(note)
	}
}

func (p *player) undo() error {
	p.step("work")
	if p.Name == "undo failed" && beforeRecording() {
		return errors.New("the undo function fails")
	}
	p.child("undo", held)
	p.goOn()
	if p.Name == "undo fails later" {
		return errors.New("the undo function fails")
	}
	return nil
}

// since is Flow.Since in the workers that have it.
func (p *player) since(name string) bool {
	f, ok := any(p.f).(interface{ Since(string) bool })
	return ok && !*actOld && f.Since(name)
}

func play(f *heddle.Flow, script Script) ([]string, error) {
	p := &player{f, script}
	if p.Turn == 2 { // this run begins after the recording, so its id and its keys differ each time
		p.child("last turn")
		return p.Answers, nil
	}
	p.step("work")
	if p.Name != "not begun" && p.Turn == 0 {
		p.got(f.Now().UnixMicro())
	}
	f.Undo(p.undo)
	switch p.Name {
	case "child", "paused", "stopping", "cancelled later", "forced later", "undo fails later":
		p.child("held", held)
	case "stopping with a lost child":
		p.got(Echo.Run(f, "hang"))
	case "sleep":
		f.Sleep("nap", 25*time.Second)
	case "receive":
		p.got(Released.Receive(f))
	case "first":
		p.got(f.First("timer wins", Released, heddle.For(time.Millisecond)) == Released)
		p.got(f.First("signal wins", Released, heddle.For(1e6*time.Hour)) == Released)
	case "approval":
		decision, err := heddle.Approval{Title: "Go on?"}.Ask(f, "allowed", 0).Get()
		p.got(decision.Note, err)
	case "map":
		p.got(Echo.Map(f, []string{"m1", "m2"}, heddle.JobOptions{Name: "ended"}))
		p.got(Echo.Map(f, []string{"m3", "m4"}, held))
	case "batch":
		p.got(f.Batch("many", fill).Get())
	case "step between retries":
		p.step("flaky")
	case "handled failure":
		_, err := Echo.Run(f, "fail")
		p.got(err != nil)
		p.child("held", held)
	case "messages":
		p.receiveNotes(VersionedNoted, 4)
		p.child("held", held)
		p.receiveNotes(Noted, 4) // the unread messages include one that is no note, which a versioned signal would not reject
	case "again", "again in place":
		if p.Turn == 1 {
			p.child("held", held)
			p.goOn()
		}
		return nil, Play.Again(Script{p.Name, p.Turn + 1, p.Answers})
	case "nested":
		p.got(Play.Run(f, Script{Name: "again in place"}))
	case "undoing", "undo failed":
		p.step("work")
		p.child("before the failure")
		return nil, errors.New("the flow fails")
	case "stuck":
		p.child("before the panic")
		if beforeRecording() {
			panic("a bug")
		}
	case "retried from a call":
		p.child("first")
		p.step("work")
		p.receiveNotes(VersionedNoted, 1)
		if !retried.Load() && beforeRecording() {
			return nil, nil
		}
		p.child("held", held)
	case "since step":
		p.step(fmt.Sprint("branch ", p.since("change")))
	case "since child":
		branch := fmt.Sprint("branch ", p.since("change"))
		p.child(branch, heddle.JobOptions{Name: branch})
	case "since removal":
		if !p.since("change") {
			p.step("branch false")
		}
		p.child("branch true")
	}
	p.goOn()
	return p.Answers, nil
}

// fill never ends before the recording, but has added enough jobs that some are stored.
func fill(_ context.Context, g *heddle.Group) {
	g.AddAll(func(yield func(heddle.Job) bool) {
		for i := 0; i < 2 || beforeRecording(); i++ {
			if i == 2100 {
				select {}
			}
			if !yield(Echo.Job(fmt.Sprint("member ", i))) {
				return
			}
		}
	})
}
