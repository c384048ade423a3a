package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/postgres/pgembed"
)

var (
	campaigns   = flag.String("campaigns", "", "compare these `senders` of a whole campaign, such as loop,go,file")
	checkout    = flag.String("checkout", "..", "with -campaigns or -commands: the `directory` of the repository, in which make build has run")
	reminders   = flag.Bool("reminders", false, "with -campaigns: each recipient also gets a reminder")
	suppressed  = flag.Int("suppressed", 1000, "with -campaigns: addresses on the workflow file's suppression list")
	unsubscribe = flag.Duration("unsubscribe-every", 0, "with -campaigns: append an address to that list at this `interval`")
)

const offerSubject, reminderSubject = "Spring sale", "Last chance"

// senders each send one campaign, and return when it has finished.
var senders = map[string]func(context.Context, *trial) error{"loop": sendByLoop, "go": sendFromGo, "file": sendFromFile}

func subjects() []string {
	if *reminders {
		return []string{offerSubject, reminderSubject}
	}
	return []string{offerSubject}
}

// emailText returns one paragraph, in lines of ordinary length.
func emailText() string {
	const line = "Our teas are fresh from the spring harvest, and cost less this week.\r\n"
	return strings.TrimSpace(strings.Repeat(line, *size/len(line)+1)[:*size])
}

// compareCampaigns lets the senders take turns, and prints the ratios of their medians.
func compareCampaigns(ctx context.Context) error {
	names := strings.Split(*campaigns, ",")
	if slices.ContainsFunc(names, func(name string) bool { return senders[name] == nil }) {
		return fmt.Errorf("-campaigns is %q; list some of loop, go and file", *campaigns)
	}
	return withPostgres(ctx, func(postgres *pgembed.Server, dir string) error {
		if err := buildGuide(ctx, dir); err != nil {
			return err
		}
		rates, cpu := map[string][]float64{}, map[string][]float64{}
		for range *rounds {
			for _, name := range names {
				r, err := runTrial(ctx, postgres, dir, *mails, func(ctx context.Context, t *trial) error { return t.sendAll(ctx, senders[name]) })
				if err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
				fmt.Printf("%-4s  %s\n", name, r)
				rates[name], cpu[name] = append(rates[name], r.rate()), append(cpu[name], r.cpu().Seconds())
			}
		}
		printRatio("rate", rates, "go", "loop")
		printRatio("rate", rates, "file", "loop")
		printRatio("CPU time", cpu, "file", "go")
		return nil
	})
}

// withPostgres calls measure with a new server, and a temporary directory.
func withPostgres(ctx context.Context, measure func(postgres *pgembed.Server, dir string) error) error {
	if *mails < 1 || *rounds < 1 || *size < 1 {
		return errors.New("keep -mails, -rounds and -size above 0")
	}
	dir, err := os.MkdirTemp("", "heddle-bench-mail-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o755); err != nil { // Postgres may run as another user
		return err
	}
	postgres, err := pgembed.Start(ctx, pgembed.Config{Dir: filepath.Join(dir, "postgres"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	err = measure(postgres, dir)
	return errors.Join(err, postgres.Stop(context.WithoutCancel(ctx)))
}

func median[T cmp.Ordered](figures []T) T {
	return slices.Sorted(slices.Values(figures))[len(figures)/2]
}

func printRatio(what string, figures map[string][]float64, of, to string) {
	if figures[of] != nil && figures[to] != nil {
		fmt.Printf("%s, %s / %s: %.3f\n", what, of, to, median(figures[of])/median(figures[to]))
	}
}
