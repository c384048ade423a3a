package faults

import (
	"context"
	"fmt"
	"io"
	"os"

	heddle "github.com/heddle-io/heddle/sdk"
)

const producerPart = "producer"

var (
	listKind   = heddle.NewKind[int, heddle.None]("list", heddle.JobOptions{Queue: "producers"})
	memberKind = heddle.NewKind[string, heddle.None]("member")
)

type producerConfig struct {
	URLs []string
	// HangAt is the member before which the handler prints "hanging" and stops. If it is 0, the handler adds all.
	HangAt int
}

// playProducer is a worker process for listKind, whose argument is the number of members to add.
func playProducer(readConfig func(any) error) error {
	var config producerConfig
	if err := readConfig(&config); err != nil {
		return err
	}
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: config.URLs})
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin) // it ends with the parent
	}()
	worker := heddle.NewWorker(client, heddle.WorkerConfig{Queues: []string{"producers"}})
	listKind.Do(worker, func(ctx context.Context, members int) error {
		heddle.Then(ctx).AddAll(func(yield func(heddle.Job) bool) {
			for i := 1; i <= members; i++ {
				if i == config.HangAt {
					fmt.Println("hanging")
					<-ctx.Done()
				}
				if !yield(memberKind.Job(fmt.Sprintf("%0100d", i))) {
					return
				}
			}
		})
		return nil
	})
	return worker.Run(ctx)
}
