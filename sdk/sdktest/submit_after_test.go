package sdktest_test

import (
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

func TestFlowFromSubmitAfterNeedsNoPath(t *testing.T) {
	e := sdktest.New(t)
	word := heddle.NewSignal[string]("word")
	echo := heddle.NewFlowKind[heddle.None, heddle.None]("echo")
	echo.Handle(e, func(f *heddle.Flow, none heddle.None) (heddle.None, error) {
		f.Publish(word.Receive(f))
		return none, nil
	})
	run := e.SubmitAfter(echo.Job(heddle.None{}), e.Submit(heddle.NewWorkflow("empty")).ID())
	if err := sdktest.Post(run, word, "hello"); err != nil {
		t.Fatal(err)
	}
	e.Drain()
	if got := sdktest.Published[string](run, ""); got != "hello" {
		t.Errorf("the flow has published %q", got)
	}
}
