package sdkmail_test

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkmail"
)

// This worker sends one email per job. If the provider's quota is exhausted, all jobs of the kind wait.
func Example() {
	type Person struct{ Email, LeaveURL string }
	offer := heddle.NewKind[Person, sdkmail.Receipt]("offer", heddle.JobOptions{Uses: []string{"smtp/provider"}})

	mailer, err := sdkmail.New(sdkmail.Config{
		Addr:     "smtp.example.com:587",
		User:     "shop",
		Password: os.Getenv("SMTP_PASSWORD"),
		From:     "Tea Shop <news@example.com>",
	})
	if err != nil {
		log.Fatal(err)
	}
	defer mailer.Close()

	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://127.0.0.1:7400"}})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	worker := heddle.NewWorker(client, heddle.WorkerConfig{})
	offer.Handle(worker, func(ctx context.Context, p Person) (sdkmail.Receipt, error) {
		return mailer.Send(ctx, sdkmail.Message{
			To:          []string{p.Email},
			Subject:     "The spring teas are here",
			Text:        "All green teas are 20% off until Sunday.",
			Unsubscribe: p.LeaveURL,
		})
	})

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := worker.Run(ctx); err != nil {
		log.Print(err)
	}
}
