package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/engines"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/readyworker"
	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/release"
)

func (p *program) devCommand() *cobra.Command {
	return withOwnFlags(&cobra.Command{
		Use:   "dev",
		Short: "run Postgres, an engine, the admin page and a worker locally",
		Long: `Runs all of Heddle on this machine: Postgres, an engine, the admin page and the built-in worker.
Work is stored on disk, and continues after a restart.

By default, emails are not sent. They are caught and shown on a local web page. To send real emails,
set --smtp-addr. The two modes use separate databases, so a test run never continues with real
emails, or the reverse.`,
		Example: `heddle dev
heddle dev --smtp-addr smtp.example.com:587 --smtp-user shop --smtp-from news@example.com
heddle dev --catch-mail --allow-http shop.example.com`,
		SuggestFor: []string{"start", "up", "serve"},
	}, func(ctx context.Context, args []string) int {
		if !signal.Ignored(syscall.SIGHUP) { // a terminal that is closed stops it as Ctrl+C does
			var stop context.CancelFunc
			ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
			defer stop()
		}
		return p.engineProgram("heddle", &devWorker{p: p}).Run(ctx, append([]string{"dev"}, args...))
	})
}

// devWorker is what heddle dev adds to engine dev: the ready-made worker, and where its mails go.
type devWorker struct {
	p          *program
	flags      *flag.FlagSet
	givenFlags []flagValue // the worker's flags, in the order of the command line
	mail       devMail

	needsToken bool
	dir        string
}

type flagValue struct{ name, value string }

// forwardedFlag is a flag that dev passes on to the worker.
type forwardedFlag struct {
	target *flag.Flag
	given  *[]flagValue
}

func (f forwardedFlag) String() string { return "" }

func (f forwardedFlag) Set(value string) error {
	*f.given = append(*f.given, flagValue{f.target.Name, value})
	return f.target.Value.Set(value)
}

func (f forwardedFlag) IsBoolFlag() bool {
	b, ok := f.target.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}

// Flags implements enginecmd.Companion.
func (d *devWorker) Flags(fs *flag.FlagSet) {
	d.flags = fs
	level := fs.Lookup("log-level")
	level.DefValue = "warn"
	_ = level.Value.Set(level.DefValue) // the flag accepts any text
	fs.BoolVar(&d.mail.catch, "catch-mail", false, "catch emails instead of sending them, even if this data directory was used to send real emails")
	fs.StringVar(&d.mail.listen, "mail-listen", "", "loopback `address` of the page that shows caught emails; default: the --listen port plus one, or a free port")
	_ = readyworker.Command{Stderr: io.Discard, Flags: func(worker *flag.FlagSet) { // the call only lists the worker's flags
		worker.VisitAll(func(f *flag.Flag) {
			if fs.Lookup(f.Name) != nil || slices.Contains([]string{"engine", "name", "tls-ca"}, f.Name) {
				return
			}
			fs.Var(forwardedFlag{f, &d.givenFlags}, f.Name, f.Usage)
			if f.DefValue != "false" {
				fs.Lookup(f.Name).DefValue = f.DefValue
			}
		})
	}}.Check()
}

// flagValue returns what a flag of the worker was set to, or an empty text.
func (d *devWorker) flagValue(name string) string {
	for _, s := range slices.Backward(d.givenFlags) {
		if s.name == name {
			return s.value
		}
	}
	return ""
}

// Prepare implements enginecmd.Companion.
func (d *devWorker) Prepare(c engine.Config, dir string) (string, error) {
	d.needsToken = c.Tokens != "" || c.OIDC != nil
	if d.needsToken && d.flagValue("token") == "" {
		return "", errors.New(`with --tokens, the worker needs a token too; create one with "heddle token create dev worker --file FILE", and pass it as --token`)
	}
	d.mail.server = d.flagValue("smtp-addr")
	// A login in the environment may be there for later. One on the command line is meant for now.
	if user := d.flagValue("smtp-user"); d.mail.server == "" && !d.mail.catch && user != d.p.env("HEDDLE_SMTP_USER") {
		return "", fmt.Errorf("--smtp-user %s needs --smtp-addr, the mail server as host:port; to catch emails instead, add --catch-mail", user)
	}
	if err := d.workerCommand(engines.Default, "127.0.0.1:25").Check(); err != nil {
		return "", err
	}
	var err error
	d.dir, err = d.mail.prepare(dir)
	return d.dir, err
}

// workerCommand returns the worker for an engine. catcher is the address of the server that catches mails, if they are
// caught.
func (d *devWorker) workerCommand(url, catcher string) readyworker.Command {
	args := []string{"--engine=" + url, "--max-body=" + d.flags.Lookup("max-body").Value.String()}
	if d.mail.isCaught() {
		args = append(args, "--smtp-addr="+catcher, "--smtp-security=none", "--smtp-from=heddle@example.com")
	}
	for _, s := range d.givenFlags {
		switch {
		case s.name == "token" && !d.needsToken: // it comes from HEDDLE_TOKEN, and is meant for another engine
		case d.mail.isCaught() && strings.HasPrefix(s.name, "smtp-") && s.name != "smtp-from" && s.name != "smtp-bounce-to":
		default:
			args = append(args, "--"+s.name+"="+s.value)
		}
	}
	return readyworker.Command{Name: "heddle dev", Args: args, Stdout: d.p.out, Stderr: d.p.stderr}
}

// Run implements enginecmd.Companion.
func (d *devWorker) Run(ctx context.Context, url, postgresURL string, log *slog.Logger) error {
	name := "heddle dev " + strconv.Itoa(os.Getpid())
	var c mailCatcher
	if d.mail.isCaught() {
		if err := c.start(d.dir, d.mail.listen, url); err != nil {
			return err
		}
		defer c.stop() // after the worker, which finishes the mails that it has begun
		name = catchingWorkerPrefix + c.pageURL
	} else if err := d.mail.saveServer(); err != nil {
		return err
	}
	worker := d.workerCommand(url, c.smtpAddr)
	worker.Args = append(worker.Args, "--name="+name)
	worker.Logger = log
	if d.flagValue("allow-run") == "" { // After the greeting, nothing may delay the worker.
		d.warnOfUnreadFiles(ctx, url)
	}
	d.greet(url, postgresURL, c.pageURL)
	if d.mail.isCaught() {
		if err := c.startReports(d.p.out, url); err != nil {
			return err
		}
	}
	stopping := "stopping; unfinished work continues at the next start"
	if d.flags.Lookup("ephemeral").Value.String() == "true" {
		stopping = "stopping, and deleting all data"
	}
	defer context.AfterFunc(ctx, func() { fmt.Fprintln(d.p.out, stopping) })()
	return worker.Run(ctx)
}

// warnOfUnreadFiles says at the start if runs or schedules need a worker that may read files.
func (d *devWorker) warnOfUnreadFiles(ctx context.Context, url string) {
	e, err := dial.Target{Addrs: []string{url}}.Open()
	if err != nil {
		return
	}
	warnings := d.p.warningsForUnserved(ctx, e, firstReader(ctx, e, readerFilter("")))
	for _, warning := range append(warnings, unservedScheduleWarnings(ctx, e)...) {
		fmt.Fprintln(d.p.out, output.Plain(warning))
	}
}

func (d *devWorker) greet(url, postgresURL, mailPageURL string) {
	out := d.p.out
	heddle := d.p.typedName()
	if url != engines.Default || d.p.env("HEDDLE_ENGINE") != "" {
		heddle += " -e " + url
	}
	fmt.Fprintf(out, "heddle %s is ready: %s  (Ctrl+C stops it)\n\n", release.Version(version), url)
	fmt.Fprintf(out, "Its database is at %s\n", postgresURL)
	for _, line := range d.mail.greetingLines(mailPageURL) {
		fmt.Fprintln(out, line)
	}
	if name := d.p.typedName(); name != "heddle" {
		fmt.Fprintf(out, "Wherever a hint or the manual shows the command heddle, type %s.\n", name)
	}
	if d.mail.isCaught() {
		fmt.Fprintf(out, "\nIn another terminal, try:\n  %s submit smtp to=ada@example.com subject=Hello text=Hello --wait\n", heddle)
		return
	}
	if d.flagValue("smtp-from") == "" {
		fmt.Fprintln(out, "--smtp-from is not set, so every email must specify its own sender, or it fails.")
	}
	fmt.Fprintf(out, "\nIn another terminal, see what is running:\n  %s status\n", heddle)
}
