package sdktest_test

import (
	"context"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

func TestWhatJobsAdd(t *testing.T) {
	e := sdktest.New(t)
	shop := heddle.NewKind[heddle.None, string]("shop")
	adding := heddle.NewKind[string, int]("adding")
	shop.Handle(e, func(ctx context.Context, _ heddle.None) (string, error) {
		return heddle.JobInfo(ctx).Headers["shop"], nil
	})
	adding.Handle(e, func(ctx context.Context, name string) (int, error) {
		heddle.Then(ctx).Add(shop.Job(heddle.None{}, heddle.JobOptions{Name: "then " + name})).After(heddle.Existing("now " + name))
		return 500, heddle.AddNow(ctx, "same", func(g *heddle.Group) {
			g.Add(shop.Job(heddle.None{}, heddle.JobOptions{Name: "now " + name, Delay: time.Hour}))
		})
	})
	single := e.Submit(adding.Job("a", heddle.JobOptions{Headers: map[string]string{"shop": "acme"}}))
	wf := heddle.NewWorkflow("trip")
	stopped := wf.Sleep(time.Hour).On(heddle.Cancelled)
	wf.Add(adding.Job("a")).After(stopped).Cleanup()
	wf.Add(adding.Job("b")).After(stopped).Cleanup()
	trip := e.Submit(wf)
	trip.Cancel()
	e.Advance(time.Minute)
	single.Want(map[string]heddle.Outcome{"": 0, "then a": 0})
	e.Advance(time.Hour)
	single.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
	if cents, name := sdktest.Result(single, adding, ""), sdktest.Result(single, shop, "then a"); cents != 500 || name != "acme" {
		t.Errorf("results: %d, %q", cents, name)
	}
	trip.Want(map[string]heddle.Outcome{"": heddle.Cancelled, "then a": heddle.Succeeded, "then b": heddle.Succeeded})
}
