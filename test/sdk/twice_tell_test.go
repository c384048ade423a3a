package sdk

import (
	"errors"
	"fmt"
	"strings"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// roles returns a flow that runs the function which its argument picks.
func roles(all ...func(f *heddle.Flow, a *actor) (int, error)) flowFunc {
	return func(f *heddle.Flow, a *actor, n int) (int, error) { return all[n](f, a) }
}

// hears returns a role that receives some messages, and returns their digits.
func hears(messages int) func(*heddle.Flow, *actor) (int, error) {
	return func(f *heddle.Flow, _ *actor) (digits int, _ error) {
		for range messages {
			digits = 10*digits + bell.Receive(f)
		}
		return digits, nil
	}
}

func (a *actor) key() heddle.JobOptions { return heddle.JobOptions{Unique: a.kind.Name()} }

// fateOf puts the answer of a Tell or a Detach into a word.
func fateOf(_ string, err error) string {
	for word, known := range map[string]error{"missing": heddle.ErrNotFound, "invalid": heddle.ErrInvalid, "refused": heddle.ErrRefused, "taken": heddle.ErrAlreadyExists} {
		if errors.Is(err, known) {
			return word
		}
	}
	if ended := (*heddle.OutcomeError)(nil); errors.As(err, &ended) {
		return ended.Outcome.String()
	}
	return "ok"
}

// thenKeyHolder waits for the run, and then for the one that has the actor's key.
func thenKeyHolder(s stage, a *actor, r staged) []string {
	r.end("")
	return []string{s.find(a.kind.Name()).result(a, "")}
}

var twiceTellCases = []twiceCase{
	{"a child that has not begun is told in order", single(roles(func(f *heddle.Flow, a *actor) (int, error) {
		child := a.flow.Start(f, 1)
		for n := range 3 {
			bell.TellAt(f, child.Address(), n+1)
		}
		return child.Get()
	}, hears(3)), nil), "= 123 | "},
	{"the members of a Map tell their parent before they end", between(roles(func(f *heddle.Flow, a *actor) (int, error) {
		_, _ = a.flow.Map(f, []int{1, 1})
		first, _ := bell.ReceiveWithin(f, 0)
		second, _ := bell.ReceiveWithin(f, 0)
		return first + second, nil
	}, func(f *heddle.Flow, _ *actor) (int, error) {
		bell.TellParent(f, 4)
		return 0, errors.New("broken")
	}), nil), "= 8, succeeded | before#1/3 after#1/3"},
	{"an address travels in a message, and outlasts Again", single(roles(func(f *heddle.Flow, a *actor) (int, error) {
		item.TellOrStart(f, a.flow.Job(1, a.key()), f.Address())
		return 0, a.flow.Again(2)
	}, func(f *heddle.Flow, _ *actor) (int, error) {
		address := item.Receive(f)
		return 0, errorOf(bell.TellAt(f, address, knock.Receive(f)).Get())
	}, func(f *heddle.Flow, a *actor) (int, error) {
		knock.Tell(f, a.kind.Name(), 7)
		return bell.Receive(f), nil
	}), nil), "= 7 | "},
	{"what fails a Tell", single(roles(func(f *heddle.Flow, a *actor) (int, error) {
		ended, job := a.flow.Start(f, 1), a.idle(f, "idle")
		_, _ = ended.Get()
		var fates []string
		for _, told := range []*heddle.Future[string]{
			bell.Tell(f, "nobody", 1), bell.TellParent(f, 1), bell.TellAt(f, ended.Address(), 1), bell.TellAt(f, f.ID()+"/99", 1),
			bell.TellAt(f, "01890000-0000-7000-8000-000000000000", 1), bell.TellAt(f, job.Address(), 1),
			bell.TellAt(f, "order-7", 1), bell.Tell(f, "", 1), bell.Tell(f, "a\x00", 1), bell.TellAt(f, f.ID(), 1),
		} {
			fates = append(fates, fateOf(told.Get()))
		}
		a.say(f, "%s", strings.Join(fates, " "))
		job.Cancel()
		return bell.Receive(f), nil
	}, hears(0)), nil), "= 1 | missing missing missing missing missing refused invalid invalid invalid ok"},
	{"a Tell to a job that has ended", single(roles(func(f *heddle.Flow, a *actor) (int, error) {
		job := a.start(f, "job")
		_, _ = job.Get()
		a.say(f, "%s", fateOf(bell.TellAt(f, job.Address(), 1).Get()))
		return 0, nil
	}), nil), "= 0 | job#1/3 missing"},
	{"a Post with the id of a Tell", keyed(takesOne, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
		ctx, client := s.client()
		r := s.put(job(0))
		err := bell.PostTo(ctx, client, a.kind.Name(), 1, heddle.PostOptions{ID: "told by 01890000-0000-7000-8000-000000000000/1 7"})
		return []string{fmt.Sprint(errors.Is(err, heddle.ErrInvalid)), r.post(bell, 2, plainly), r.result(a, "")}
	}), "true, ok, = 2 | 0:2"},
	{"a Tell follows the TellOrStart before it", single(roles(func(f *heddle.Flow, a *actor) (int, error) {
		bell.Tell(f, a.kind.Name(), 9)
		bell.TellOrStart(f, a.flow.Job(1, a.key()), 1)
		bell.Tell(f, a.kind.Name(), 2)
		bell.TellOrStart(f, a.flow.Job(1, a.key()), 3)
		return 0, nil
	}, hears(3)), thenKeyHolder), "= 123, = 0 | "},
	{"TellOrStart loses nothing to a flow that ends", single(roles(func(f *heddle.Flow, a *actor) (int, error) {
		for range 5 {
			item.TellOrStart(f, a.flow.Job(1, a.key()), f.Address())
		}
		return hears(5)(f, a)
	}, func(f *heddle.Flow, _ *actor) (int, error) {
		bell.TellAt(f, item.Receive(f), 1)
		return 0, nil
	}), nil), "= 11111 | "},
	{"a retry sends a failed Tell again", single(roles(func(f *heddle.Flow, a *actor) (int, error) {
		if fateOf(bell.Tell(f, a.kind.Name(), 5).Get()) != "ok" {
			return 0, errors.New("nobody")
		}
		return 1, nil
	}, hears(1)), func(s stage, a *actor, r staged) []string {
		failed := r.end("")
		other := s.put(a.flow.Job(1, a.key()))
		return []string{failed, r.retryWith(heddle.RetryOptions{}), other.result(a, "")}
	}), "failed: nobody, ok, = 5, = 1 | "},
	{"a retry from a Tell sends only that again", single(roles(func(f *heddle.Flow, a *actor) (int, error) {
		bell.TellOrStart(f, a.flow.Job(1, a.key()), 1)
		bell.Tell(f, a.kind.Name(), 2, heddle.TellOptions{Name: "second"})
		return 0, nil
	}, hears(3)), func(s stage, a *actor, r staged) []string {
		return append(retried("", heddle.RetryOptions{Path: "second", Downstream: true})(s, a, r), thenKeyHolder(s, a, r)...)
	}), "= 0, ok, = 122, = 0 | "},
	{"a detached child outlives a cancel, and an undo function tells it", single(roles(func(f *heddle.Flow, a *actor) (int, error) {
		id, err := a.flow.Detach(f, 1, a.key())
		f.Undo(func() error { return errorOf(bell.TellAt(f, id, 6).Get()) })
		a.say(f, "waiting")
		f.Sleep("long", time.Hour)
		return 0, err
	}, hears(1)), func(s stage, a *actor, r staged) []string {
		return append(cancelled("", false)(s, a, r), thenKeyHolder(s, a, r)...)
	}), "= 6, cancelled | waiting"},
	{"Detach with a key that is held", single(roles(func(f *heddle.Flow, a *actor) (int, error) {
		first, _ := a.flow.Detach(f, 1, a.key())
		second, _ := a.flow.Detach(f, 1, a.key())
		refused := fateOf(a.flow.Detach(f, 1, a.key(), heddle.JobOptions{OnConflict: heddle.ConflictRefuse}))
		own := fateOf(a.flow.Detach(f, 1, heddle.JobOptions{Unique: "detaches itself"}))
		a.say(f, "%v %s %s", first == second, refused, own)
		return 0, errorOf(a.kind.Detach(f, script{Name: "job"}, thrice, heddle.JobOptions{Name: "named"}))
	}, hears(1)), func(s stage, a *actor, _ staged) []string {
		s.until(a, "job#1/3")
		return nil
	}, heddle.JobOptions{Unique: "detaches itself"}), "= 0 | true taken taken job#1/3"},
}
