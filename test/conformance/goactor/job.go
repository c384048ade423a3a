package goactor

import (
	"context"
	"fmt"
	"os"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// handleJob runs the script of a job or a step.
func (a *actor) handleJob(ctx context.Context, s script) (result, error) {
	runOther := func(in *instruction) (any, error) { return a.runInJob(ctx, in) }
	return asResult(interpreter{actor: a, runOther: runOther}.run(s))
}

func (a *actor) stepFunction(in *instruction) func(context.Context) (result, error) {
	return func(ctx context.Context) (result, error) { return a.handleJob(ctx, in.stepBody()) }
}

func (a *actor) runInJob(ctx context.Context, in *instruction) (any, error) {
	switch {
	case in.Effect != "":
		if in.Deaf {
			ctx = context.WithoutCancel(ctx)
		}
		rest, err := a.awaitEffect(ctx, in.Effect)
		if err != nil {
			return nil, err
		}
		return a.handleJob(ctx, rest)
	case in.Step != "":
		return heddle.Step(ctx, in.Step, a.stepFunction(in))
	case in.Snooze > 0:
		return nil, heddle.Snooze(in.Snooze.duration())
	case in.ResultOf != "":
		return scriptJob.Result(ctx, in.ResultOf)
	case in.Block != "":
		awaitFile(in.Block)
	case in.Log != "":
		heddle.Logger(ctx).Info(in.Log)
	case in.Progress != nil:
		heddle.Progress(ctx, in.Progress[0], in.Progress[1], "")
	case in.Then != nil:
		a.addNodes(heddle.Then(ctx), in.Then)
	default:
		panic(fmt.Sprintf("a job cannot run the instruction %+v", in))
	}
	return nil, nil
}

func awaitFile(path string) {
	// The wait cannot fail. The suite ends the actor if the file does not come.
	_ = await.Poll(context.Background(), func() error {
		_, err := os.Stat(path)
		return err
	})
}
