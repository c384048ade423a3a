// Package readyworker is the ready-made worker: its flags, and the handlers of its kinds. The
// programs worker and heddle call it. All its goroutines have ended when Run returns.
package readyworker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	names "github.com/heddle-io/heddle/cmd/internal/cli/engines"
	"github.com/heddle-io/heddle/cmd/internal/compose"
	"github.com/heddle-io/heddle/internal/campaign/email"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/network/cafile"
	"github.com/heddle-io/heddle/internal/program/envflag"
	"github.com/heddle-io/heddle/internal/program/workerhook"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkmail"
)

// Command is one run of the worker.
type Command struct {
	Name           string              // of the program in messages, such as "heddle worker run"
	Version        string              // If not empty, there is a flag --version, which prints it.
	Args           []string            // the flags
	Env            func(string) string // looks up HEDDLE_ variables. If nil, there are none.
	Stdout, Stderr io.Writer           // for --help, and for the log and wrong flags
	Logger         *slog.Logger        // If nil, the log goes to Stderr as text.
	Flags          func(*flag.FlagSet) // If not nil, it sees the flags before they are parsed.
}

// Main runs the worker as a program: until ctx ends, or until a signal to stop. It prints
// what went wrong, and returns the exit code: 0, 1 for an error, or 2 for a wrong command line.
func (cmd Command) Main(ctx context.Context) int {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // as it is under nohup
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(ctx, signals...)
	defer stop()
	err := cmd.Run(ctx)
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		return 0
	case errors.Is(err, errUsage):
		return 2
	}
	for line := range strings.Lines(err.Error()) {
		fmt.Fprintf(cmd.Stderr, "%s: %s\n", cmd.Name, strings.TrimSuffix(line, "\n"))
	}
	return 1
}

// Check reports what is wrong with the flags, and starts nothing.
func (cmd Command) Check() error {
	_, err := cmd.parse()
	return err
}

// errUsage: the command line is wrong; what is wrong has been printed.
var errUsage = errors.New("usage")

const usage = `usage: %s [flags]

Serves jobs of the kinds http, smtp (with --smtp-addr), exec (with --allow-exec)
and heddle-run (with --allow-run). Each flag can also be set in the environment:
--smtp-addr is HEDDLE_SMTP_ADDR. The arguments and results of the kinds are
described in cmd/worker/README.md of Heddle's source.

flags:
`

// config is the command line; every flag can also be given as an environment
// variable: HEDDLE_ENGINE for --engine, HEDDLE_SMTP_ADDR for --smtp-addr.
type config struct {
	engines   []string
	token     string
	caFile    string // for the engine; if empty, the system's roots are used
	queues    []string
	name      string
	slots     int
	stopWait  time.Duration
	maxBody   int // the engine's limit for a result
	mail      sdkmail.Config
	mailer    *sdkmail.Mailer // nil without a mail server
	programs  programs
	folders   folders
	variables variables
	hosts     hosts
	signers   signers
	secrets   secretFiles
	codecs    []heddle.Codec
	aliases   rows.Aliases

	// jobArgs are the stored arguments of the running smtp job. smtpHandler sets them in its copy.
	jobArgs json.RawMessage
}

func (cmd Command) parse() (config, error) {
	args, env, stdout, stderr := cmd.Args, cmd.Env, cmd.Stdout, cmd.Stderr
	if env == nil {
		env = func(string) string { return "" }
	}
	c := config{programs: programs{}}
	fs := flag.NewFlagSet(cmd.Name, flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.Usage = func() {
		fmt.Fprintf(fs.Output(), usage, cmd.Name)
		fs.PrintDefaults()
	}
	engines := fs.String("engine", "http://127.0.0.1:7400", "comma-separated `URLs` of the engines, or a name in ~/.config/heddle/engines.yaml")
	queues := fs.String("queues", "default", "comma-separated `names` of the queues to serve, in priority order: a queue gets only the slots that earlier queues leave free")
	fs.StringVar(&c.token, "token", "", "bearer token that is sent to the engine")
	ca := fs.String("tls-ca", "", "`file` with the CA certificate that signed the engine's certificate; default: the system's CAs")
	codecKeys := fs.String("codec-keys", "", "`file` with the keys that encrypt arguments and results")
	fs.StringVar(&c.name, "name", "", "display name of this worker (default: host name and process ID)")
	fs.IntVar(&c.slots, "slots", 32, "how many jobs to run at once, 1 to 10000; the default is doubled with --smtp-addr, unless --allow-exec is set")
	fs.DurationVar(&c.stopWait, "stop-wait", 15*time.Second, "how long running jobs may continue after a shutdown signal")
	fs.IntVar(&c.maxBody, "max-body", 1<<20, "maximum result size in `bytes`; longer results are truncated. Set this if the engine's --max-body is smaller")
	mailFlags(fs, &c.mail)
	secrets := fs.String("http-signing-secret", "", "comma-separated `secrets` that sign the calls of http jobs (Standard Webhooks), as whsec_... or whsec_...@host; "+
		"preferably set with HEDDLE_HTTP_SIGNING_SECRET")
	fs.Func("allow-exec", "program that jobs of kind exec may run, as `name=/path`; for several, repeat the flag or use commas; needed to run jobs of kind exec", c.programs.allow)
	fs.Func("allow-run", "`folder` from which heddle-run jobs may read workflow files and their input tables; for several, repeat the flag or use commas", c.folders.allow)
	fs.Func("allow-env", "comma-separated `names` of the only environment variables that jobs of kind exec may set, such as REGION "+
		"or BACKUP_* (default: all except those that control how a program is loaded or found)", c.variables.allow)
	fs.Func("secret", "secret for workflow files, as `name=FILE@host` or name=FILE@program: only that host or program gets it, and a host only over HTTPS "+
		"or on loopback, unless it is written as http://host; for several, repeat the flag or use commas", c.secrets.add)
	fs.Func("allow-http", "comma-separated `hosts` that jobs of kind http may call, such as api.example.com, *.example.com or 10.0.0.7:8080 "+
		"(default: all, except link-local addresses and redirects from public to private ones)", c.hosts.allow)
	var wantsVersion bool
	if cmd.Version != "" { // takes any value: images often set HEDDLE_VERSION
		fs.BoolFunc("version", "print the version and exit", func(string) error { wantsVersion = true; return nil })
	}
	if cmd.Flags != nil {
		cmd.Flags(fs)
	}
	if slices.ContainsFunc(args, func(a string) bool { return a == "-h" || a == "-help" || a == "--help" }) {
		fs.SetOutput(stdout) // asked for, not an error
	}
	if err := fs.Parse(args); errors.Is(err, flag.ErrHelp) {
		return c, err
	} else if err != nil {
		return c, errUsage
	}
	if wantsVersion {
		fmt.Fprintf(stdout, "heddle worker %s (%s %s/%s)\n", cmd.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
		return c, flag.ErrHelp
	}
	if fs.NArg() > 0 {
		fmt.Fprintf(stderr, "%s: unexpected argument %q\n", cmd.Name, fs.Arg(0))
		fs.Usage()
		return c, errUsage
	}
	if err := envflag.Fill(fs, env); err != nil {
		return c, err
	}
	if names.IsName(*engines) {
		named, err := names.Named(names.Flags{Engine: *engines, Token: c.token, CA: *ca, CodecKeys: *codecKeys}, env)
		if err != nil {
			return c, fmt.Errorf("--engine: %w", err)
		}
		if !named.TokenIsLogin { // with a person's login, the worker would have their name and rights, and stop when it expires
			c.token = named.Token
		}
		*engines = strings.Join(named.Addrs, ",")
		*ca = named.CA
		*codecKeys = named.CodecKeys
	}
	var faults []error
	c.engines, c.queues = split(*engines), split(*queues)
	if len(c.engines) == 0 {
		faults = append(faults, errors.New("--engine is empty; give at least one URL, such as http://127.0.0.1:7400"))
	}
	if len(c.queues) == 0 {
		faults = append(faults, errors.New("--queues is empty; name at least one queue, such as default"))
	}
	if *ca != "" {
		c.caFile = *ca
		if _, err := cafile.Open(*ca); err != nil {
			faults = append(faults, fmt.Errorf("--tls-ca: %w", err))
		}
	}
	if c.slots < 1 || c.slots > 10000 {
		faults = append(faults, fmt.Errorf("--slots: %d is not between 1 and 10000", c.slots))
	}
	if c.maxBody < 4<<10 {
		faults = append(faults, fmt.Errorf("--max-body: %d is less than 4096", c.maxBody))
	}
	if *codecKeys != "" {
		keys, err := ReadCodecKeys(*codecKeys)
		faults = append(faults, err)
		c.codecs, c.aliases = []heddle.Codec{keys.Encryption}, keys.Aliases
		c.maxBody = MaxBytesToEncrypt(c.maxBody)
	}
	var err, mailErr error
	c.mail.Connections = cmp.Or(c.mail.Connections, max(c.slots, 1))
	c.mailer, mailErr = newMailer(c.mail)
	// With spare slots, an email is waiting while the last one is reported. Programs are exempt, since each has its own memory.
	if c.mailer != nil && len(c.programs) == 0 && !isSet(fs, "slots") {
		c.slots *= 2
	}
	c.signers, err = parseSigners(*secrets)
	if err != nil {
		faults = append(faults, fmt.Errorf("--http-signing-secret: %w", err))
	}
	if c.stopWait < 0 {
		faults = append(faults, fmt.Errorf("--stop-wait: %v is negative", c.stopWait))
	}
	return c, errors.Join(append(faults, mailErr)...)
}

// isSet reports whether the command line or the environment has set a flag.
func isSet(fs *flag.FlagSet, name string) (found bool) {
	fs.Visit(func(f *flag.Flag) { found = found || f.Name == name })
	return found
}

// Run serves jobs until ctx ends, and then stops as --stop-wait says. It ignores signals.
func (cmd Command) Run(ctx context.Context) error {
	cfg, err := cmd.parse()
	if err != nil {
		return err
	}
	logger := cmd.Logger
	if logger == nil {
		logger = slog.New(slog.NewTextHandler(cmd.Stderr, nil))
	}
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: cfg.engines, Token: cfg.token, CAFile: cfg.caFile, Logger: logger, Codecs: cfg.codecs})
	if err != nil {
		return err
	}
	if cfg.stopWait == 0 {
		cfg.stopWait = -1 // no time at all; zero would be the SDK's default
	}
	var grace time.Duration
	if cfg.mailer != nil {
		// After the grace, the job of a mail that is not answered would go back to its queue.
		grace = max(cfg.mail.StopWait, email.LateAnswer) + 2*time.Second
		defer cfg.mailer.Close()
	}
	w := heddle.NewWorker(client, heddle.WorkerConfig{Queues: cfg.queues, Slots: cfg.slots, Name: cfg.name, StopTimeout: cfg.stopWait, StopGrace: grace})
	kinds := []string{placeholder.Kind, httpKind.Name()}
	f := newFiller(client, cfg)
	w.Register(placeholder.Kind, keepTemplate)
	httpKind.Handle(w, filled(f, strictly(cfg.maxBody, cfg.call)))
	if cfg.mailer != nil {
		kinds = append(kinds, smtpKind.Name())
		smtpKind.Handle(w, cfg.smtpHandler(f))
	}
	if len(cfg.programs) > 0 {
		kinds = append(kinds, execKind.Name())
		execKind.Handle(w, filled(f, strictly(cfg.maxBody, cfg.exec)))
	}
	if len(cfg.folders) > 0 {
		kinds = append(kinds, runKind.Name())
		runner := fileRunner{client: client, folders: cfg.folders, maxBody: cfg.maxBody, aliases: cfg.aliases}
		runKind.Handle(w, filled(f, strictly(cfg.maxBody, runner.run)))
	}
	logger.Info("worker started", "engines", cfg.engines, "queues", cfg.queues, "kinds", kinds, "slots", cfg.slots)
	ballast := make([]byte, ballastBytes)
	err = w.Run(ctx)
	runtime.KeepAlive(ballast)
	if errors.Is(err, heddle.ErrDenied) {
		return errors.New(strings.Replace(err.Error(), "in Go, set ClientConfig.Token", "set --token or HEDDLE_TOKEN", 1))
	}
	return err
}

// ballastBytes is untouched memory that counts as live for the garbage collector. A worker holds so little that the collector
// would otherwise run every few dozen emails. A higher GOGC would also multiply the memory for a long list.
const ballastBytes = 16 << 20

func split(list string) []string {
	var all []string
	for item := range strings.SplitSeq(list, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			all = append(all, item)
		}
	}
	return all
}

// strictly makes a handler of people's JSON: a field that does not exist fails
// the job for good, because a misspelt one that is dropped in silence sends a
// request without its body. Results are cut to limit bytes.
func strictly[A any, R result[R]](limit int, fn func(context.Context, A) (R, error)) func(context.Context, json.RawMessage) (R, error) {
	return func(ctx context.Context, raw json.RawMessage) (R, error) {
		var args A
		if len(raw) > 0 {
			d := json.NewDecoder(bytes.NewReader(raw))
			d.DisallowUnknownFields()
			if err := d.Decode(&args); err != nil {
				var none R
				return none, heddle.NoRetry(fmt.Errorf("arguments: %w", err))
			}
		}
		out, err := fn(ctx, args)
		return out.fit(limit), err
	}
}

// duration is a timeout in JSON: "1m30s", or a number of seconds.
type duration time.Duration

func (d *duration) UnmarshalJSON(raw []byte) error {
	return (*compose.Timeout)(d).UnmarshalJSON(raw)
}

func (d duration) MarshalJSON() ([]byte, error) {
	return []byte(`"` + time.Duration(d).String() + `"`), nil
}

// within bounds ctx, unless the span is zero.
func (d duration) within(ctx context.Context) (context.Context, context.CancelFunc) {
	if d <= 0 {
		return context.WithCancel(ctx)
	}
	expired := fmt.Errorf("the timeout of %v has expired", time.Duration(d))
	return context.WithTimeoutCause(ctx, time.Duration(d), workerhook.WithSummary(expired, "the timeout has expired"))
}
