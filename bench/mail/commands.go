package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/postgres/pgembed"
	heddle "github.com/heddle-io/heddle/sdk"
)

var commandSizes = flag.String("commands", "", "measure everyday commands on campaigns with these numbers of `rows`, such as 1000,100000")

// minRows leaves rows unsent when the worker stops after the first email.
const minRows = 1000

// action is something that a user waits for, or a baseline to compare that with.
type action struct {
	name     string
	baseline string // the name of another action; empty for a baseline
	do       func(*session, context.Context) error
}

// unlisted is the name of an action that only prepares the next one.
const unlisted = "unlisted"

// actions run in this order on one campaign.
var actions = []action{
	{"COPY of the list", "", func(s *session, ctx context.Context) error { return s.exportCustomers(ctx) }},
	{"run --check", "COPY of the list", heddleCommand("run FILE --check")},
	{"run, until the first email", "COPY of the list", (*session).sendFirstEmail},
	{"COPY of the jobs", "", (*session).copyJobs},
	{"export", "COPY of the jobs", heddleCommand("export RUN")},
	{"delivery report", "COPY of the jobs", (*session).readDeliveryReport},
	{"status", "", heddleCommand("status")},
	{"show", "status", heddleCommand("show RUN")},
	{"cancel one row", "status", heddleCommand("cancel LAST --yes")},
	{"retry one row", "status", heddleCommand("retry LAST --yes")},
	{unlisted, "", heddleCommand("cancel LAST --yes")},
	{"correct one address", "status", heddleCommand("retry LAST --set email=other@example.org --yes")},
	{unlisted, "", heddleCommand("cancel LAST --yes")},
	{"dismiss --skip one row", "status", heddleCommand("dismiss LAST --skip --yes")},
	{"leave-out one row", "status", heddleCommand("leave-out RUN reader900@example.org --yes")},
	{"rerun one row", "status", heddleCommand("rerun FIRST --only --yes")},
	{"UPDATE of the list", "", inSQL("UPDATE customers SET name = name")},
	{"queue move", "UPDATE of the list", heddleCommand("queue move RUN --priority 1 --yes")},
	{"cancel", "UPDATE of the list", (*session).cancelRun},
	{"retry", "UPDATE of the list", (*session).retryRun},
	{"INSERT", "", inSQL("CREATE TABLE plain (id bigserial PRIMARY KEY, args jsonb); INSERT INTO plain (args) SELECT jsonb_build_object('to', email) FROM customers")},
	{"heddle_submit", "INSERT", inSQL("SELECT count(heddle.heddle_submit('mail', jsonb_build_object('to', email))) FROM customers")},
}

// session is a trial in which the actions run.
type session struct {
	*trial
	run string // the ID of the campaign
	// firstEmailAt is set by the action that ends with that email, and has to stop the worker afterwards.
	firstEmailAt time.Time
}

// cost is what an action has taken. The CPU time is that of the programs, the engine and Postgres.
type cost struct{ elapsed, cpu time.Duration }

// measureCommands runs the actions for each size, and prints the medians.
func measureCommands(ctx context.Context) error {
	var sizes []int
	for text := range strings.SplitSeq(*commandSizes, ",") {
		rows, err := strconv.Atoi(text)
		if err != nil || rows < minRows {
			return fmt.Errorf("-commands is %q; list numbers of at least %d, such as 1000,100000", *commandSizes, minRows)
		}
		sizes = append(sizes, rows)
	}
	return withPostgres(ctx, func(postgres *pgembed.Server, dir string) error {
		for _, rows := range sizes {
			costs := map[string][]cost{}
			for range *rounds {
				_, err := runTrial(ctx, postgres, dir, rows, func(ctx context.Context, t *trial) error { return (&session{trial: t}).runActions(ctx, costs) })
				if err != nil {
					return err
				}
			}
			if err := printCosts(rows, costs); err != nil {
				return err
			}
		}
		return nil
	})
}

func printCosts(rows int, costs map[string][]cost) error {
	medians := map[string]cost{}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "%d rows\tseconds\tCPU seconds\tCPU time to baseline\n", rows)
	for _, a := range actions {
		if a.name == unlisted {
			continue
		}
		var elapsed, cpu []time.Duration
		for _, c := range costs[a.name] {
			elapsed, cpu = append(elapsed, c.elapsed), append(cpu, c.cpu)
		}
		m := cost{median(elapsed), median(cpu)}
		medians[a.name] = m
		ratio := ""
		if baseline := medians[a.baseline].cpu; baseline > 0 {
			ratio = fmt.Sprintf("%.1f × %s", m.cpu.Seconds()/baseline.Seconds(), a.baseline)
		}
		fmt.Fprintf(table, "%s\t%.2f\t%.2f\t%s\n", a.name, m.elapsed.Seconds(), m.cpu.Seconds(), ratio)
	}
	fmt.Fprintln(table)
	return table.Flush()
}

// runActions appends the cost of each action to costs.
func (s *session) runActions(ctx context.Context, costs map[string][]cost) error {
	if err := s.writeCampaignFiles(); err != nil {
		return err
	}
	usedCPU := func() time.Duration { return s.commandCPU + cpuTime(s.engine.Process.Pid) + cpuTime(s.postgres.Pid()) }
	for _, a := range actions {
		s.firstEmailAt = time.Time{}
		cpuBefore, began := usedCPU(), time.Now()
		if err := a.do(s, ctx); err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
		elapsed := time.Since(began)
		if !s.firstEmailAt.IsZero() {
			elapsed = s.firstEmailAt.Sub(began)
		}
		costs[a.name] = append(costs[a.name], cost{elapsed, usedCPU() - cpuBefore})
	}
	return nil
}

// heddleCommand returns the action of a command line. FILE is replaced with the workflow file, RUN with the campaign,
// and FIRST and LAST with the jobs of those rows.
func heddleCommand(line string) func(*session, context.Context) error {
	return func(s *session, ctx context.Context) error { return s.heddle(ctx, io.Discard, line) }
}

func (s *session) heddle(ctx context.Context, out io.Writer, line string) error {
	jobOf := func(reader int) string { return fmt.Sprintf("%s/offers/rows/reader%d@example.org", s.run, reader) }
	values := strings.NewReplacer("FILE", filepath.Join(s.dir, "offer.yaml"), "RUN", s.run, "FIRST", jobOf(0), "LAST", jobOf(s.recipients-1))
	args := strings.Fields(line)
	for i := range args {
		args[i] = values.Replace(args[i])
	}
	var messages strings.Builder
	cmd := command(ctx, s.env, program("heddle"), args...)
	cmd.Stdout, cmd.Stderr = out, &messages
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%w\n%s", err, &messages)
	}
	s.commandCPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return nil
}

// sendFirstEmail submits the campaign, and stops the worker when an email has arrived. With one slot, it sends few others.
func (s *session) sendFirstEmail(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	_, stop, err := s.startWorker(ctx, cancel, append(s.builtInWorker(), "--slots", "1"))
	if err != nil {
		return err
	}
	defer stop()
	var id strings.Builder
	if err := s.heddle(ctx, &id, "run FILE --no-wait"); err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	s.run = strings.TrimSpace(id.String())
	select {
	case s.firstEmailAt = <-s.server.inbox.first:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *session) copyJobs(ctx context.Context) error {
	_, err := s.db.PgConn().CopyTo(ctx, io.Discard, "COPY (SELECT * FROM heddle.heddle_jobs) TO STDOUT (FORMAT csv)")
	return err
}

func (s *session) workflows() heddlev1connect.WorkflowServiceClient {
	return heddlev1connect.NewWorkflowServiceClient(http.DefaultClient, s.engineURL)
}

// readDeliveryReport reads the totals and the first page, as the admin page does.
func (s *session) readDeliveryReport(ctx context.Context) error {
	_, err := s.workflows().DeliveryReport(ctx, connect.NewRequest(&heddlev1.DeliveryReportRequest{WorkflowId: s.run}))
	return err
}

// cancelRun returns when all jobs have finished.
func (s *session) cancelRun(ctx context.Context) error {
	if err := s.heddle(ctx, io.Discard, "cancel RUN --yes"); err != nil {
		return err
	}
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{s.engineURL}})
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.Run(s.run).Wait(ctx)
	return err
}

// retryRun returns when all jobs are reset. No event reports that, so it polls once a second, as the command does on a
// terminal. Faster polling would add to the measured CPU time. The elapsed time can therefore be a second too long.
func (s *session) retryRun(ctx context.Context) error {
	if err := s.heddle(ctx, io.Discard, "retry RUN --yes"); err != nil {
		return err
	}
	for {
		res, err := s.workflows().Get(ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: s.run}))
		if err != nil || res.Msg.GetWorkflow().GetMembersToUpdate() == 0 {
			return err
		}
		time.Sleep(time.Second)
	}
}

// inSQL returns the action of statements whose transaction is rolled back, so that the engine imports no submission.
func inSQL(statements string) func(*session, context.Context) error {
	return func(s *session, ctx context.Context) error {
		_, err := s.db.Exec(ctx, "BEGIN; "+statements+"; ROLLBACK")
		return err
	}
}
