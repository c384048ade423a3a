package heddle_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	heddle "github.com/heddle-io/heddle/sdk"
)

// Client middleware wraps every submission. This middleware prints the work instead of submitting it.
func ExampleSubmitFunc() {
	dryRun := func(heddle.SubmitFunc) heddle.SubmitFunc {
		return func(_ context.Context, w heddle.Work) (*heddle.Run, error) {
			switch w := w.(type) {
			case heddle.Job:
				fmt.Println("job", w.Kind(), "in queue", w.Options().Queue)
			case *heddle.Workflow:
				fmt.Println("workflow", w.Name())
			}
			return nil, errors.New("this is a dry run")
		}
	}
	client, err := heddle.NewClient(heddle.ClientConfig{
		Addrs:      []string{"http://127.0.0.1:7400"},
		Middleware: []func(heddle.SubmitFunc) heddle.SubmitFunc{dryRun},
	})
	if err != nil {
		log.Fatal(err)
	}
	for _, w := range []heddle.Work{
		heddle.NewKind[string, heddle.None]("resize", heddle.JobOptions{Queue: "images"}).Job("cat.png"),
		heddle.NewFlowKind[string, heddle.None]("welcome").Job("ada@example.com", heddle.JobOptions{Queue: "mail"}),
		heddle.NewWorkflow("campaign"),
	} {
		_, _ = client.Submit(context.Background(), w)
	}
	// Output:
	// job resize in queue images
	// job flow:welcome in queue mail
	// workflow campaign
}
