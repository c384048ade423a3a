package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/internal/release"
)

// allowsCSV marks the commands whose results can be printed as CSV.
var allowsCSV = map[string]string{"rows": "yes"}

func init() { cobra.EnableCommandSorting = false } // help lists what is used most first

func (p *program) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "heddle COMMAND",
		Short: "Runs Heddle, and submits, inspects and manages jobs and workflows.",
		Example: `heddle dev
heddle status
heddle explain 01a28863-1f0e
heddle -e prod show 01a28863-1f0e/emails/welcome`,
		Version:       release.Version(version),
		SilenceErrors: true, SilenceUsage: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if p.format == output.CSV && cmd.Annotations["rows"] == "" {
				return usageErrorf("%s does not support CSV output; use --output json", cmd.CommandPath())
			}
			if p.format == output.JSON {
				p.out.Writer = output.EscapeJSON(p.out.Writer)
			}
			return nil
		},
	}
	root.SetVersionTemplate("heddle {{.Version}}\n")
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetHelpCommand(&cobra.Command{Hidden: true, Use: "no-help", Run: func(*cobra.Command, []string) {}})
	root.SetHelpFunc(printHelp)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return usageErrorf(`%w; see "%s --help"`, err, cmd.CommandPath())
	})

	flags := root.PersistentFlags()
	flags.BoolP("help", "h", false, "show examples and flags")
	flags.SortFlags = false
	flags.StringVarP(&p.engineFlags.Engine, "engine", "e", "", "`engine` to call: a URL or a name in ~/.config/heddle/engines.yaml; default: HEDDLE_ENGINE, or http://127.0.0.1:7400")
	flags.VarP((*formatFlag)(&p.format), "output", "o", "`format` of the results: table, json or csv")
	flags.BoolVarP(&p.quiet, "quiet", "q", false, "print only IDs or names")
	flags.BoolVarP(&p.verbose, "verbose", "v", false, "show each API call and how long it took")
	flags.StringVar(&p.engineFlags.Token, "token", "", "`token` to send; default: HEDDLE_TOKEN")
	flags.StringVar(&p.engineFlags.CA, "tls-ca", "", "`file` with the CA certificate that signed the engine's certificate; default: the system's CAs")
	flags.StringVar(&p.engineFlags.Cert, "tls-cert", "", "`file` with a client certificate to send")
	flags.StringVar(&p.engineFlags.Key, "tls-key", "", "`file` with the private key for --tls-cert")
	flags.StringVar(&p.engineFlags.CodecKeys, "codec-keys", "", "`file` with the keys that encrypt arguments and results; default: HEDDLE_CODEC_KEYS")
	completeFlag(root, "engine", p.completeEngines)
	completeFlag(root, "output", cobra.FixedCompletions([]cobra.Completion{"table", "json", "csv"}, cobra.ShellCompDirectiveNoFileComp))

	addSubcommands(root, slices.Concat(
		underHeading(root, "start work", p.devCommand(), p.runCommand(), p.submitCommand(), p.scheduleCommand()),
		underHeading(root, "inspect work", p.statusCommand(), p.listCommand(), p.flowsCommand(), p.showCommand(), p.watchCommand(), p.explainCommand(), p.logsCommand(), p.exportCommand(), p.auditCommand()),
		underHeading(root, "stop and repair work",
			p.retryCommand(), p.rerunCommand(), p.cancelCommand(), p.leaveOutCommand(), p.freeCommand(), p.dismissCommand(), p.dismissMarkCommand(), p.giveUpCommand(), p.triggerCommand(), p.pauseCommand(), p.resumeCommand(), p.sealCommand(), p.deleteCommand(), p.operationCommand()),
		underHeading(root, "send signals and approvals", p.signalCommand(), p.postCommand(), p.mailboxCommand(), p.approveCommand(), p.rejectCommand(), p.approvalCommand()),
		underHeading(root, "run the system", p.limitCommand(), p.queueCommand(), p.kindCommand(), p.workerCommand(), p.clusterCommand(), p.engineCommand(), p.tokenCommand(), p.codecCommand()),
		underHeading(root, "other commands", p.loginCommand(), p.logoutCommand(), p.simCommand(), p.completionCommand(), p.versionCommand()),
	)...)
	return root
}

// underHeading lets the help of the root list commands under a title. It returns the commands.
func underHeading(root *cobra.Command, title string, commands ...*cobra.Command) []*cobra.Command {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
	}
	return commands
}

// formatFlag is the flag --output.
type formatFlag output.Format

func (f *formatFlag) String() string { return string(*f) }
func (f *formatFlag) Type() string   { return "format" }
func (f *formatFlag) Set(text string) error {
	if !slices.Contains(output.Formats, output.Format(text)) {
		return fmt.Errorf("%q is not table, json or csv", text)
	}
	*f = formatFlag(text)
	return nil
}

// addSubcommands adds commands to a noun such as "schedule". Typed alone, the noun lists them.
func addSubcommands(noun *cobra.Command, commands ...*cobra.Command) {
	noun.AddCommand(commands...)
	noun.DisableFlagsInUseLine = true
	noun.Args = cobra.ArbitraryArgs
	noun.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			cmd.SetOut(cmd.ErrOrStderr())
			printHelp(cmd, nil)
			return usageErrorf("a command is required")
		}
		var names []string
		for _, c := range commands {
			names = append(names, c.Name())
		}
		cmd.SuggestionsMinimumDistance = min(2, len(args[0])-1) // so that "ls" does not suggest "logs"
		if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
			return usageErrorf(`"%s %s" is not a command; use "%s %s"`, cmd.CommandPath(), args[0], cmd.CommandPath(), near[0])
		}
		return usageErrorf(`"%s %s" is not a command; the commands are %s`, cmd.CommandPath(), args[0], strings.Join(names, ", "))
	}
}

// namedArgs returns a check that a command has exactly these arguments. Those in brackets are optional.
func namedArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > len(names) {
			return usageErrorf(`unexpected argument %q; see "%s --help"`, args[len(names)], cmd.CommandPath())
		}
		for _, name := range names[len(args):] {
			if !strings.HasPrefix(name, "[") {
				example, _, _ := strings.Cut(cmd.Example, "\n")
				return usageErrorf("%s needs %s, as in: %s", cmd.CommandPath(), name, example)
			}
		}
		return nil
	}
}

// printIntroduction prints the examples of a command, and what it does.
func printIntroduction(cmd *cobra.Command) {
	out := cmd.OutOrStdout()
	for line := range strings.Lines(cmd.Example) {
		fmt.Fprintf(out, "  %s\n", strings.TrimSuffix(line, "\n"))
	}
	fmt.Fprintf(out, "\n%s\n\n", description(cmd))
}

// description returns the long text of a command, or else its short one as a sentence.
func description(cmd *cobra.Command) string {
	if cmd.Long != "" {
		return cmd.Long
	}
	return strings.ToUpper(cmd.Short[:1]) + strings.TrimSuffix(cmd.Short[1:], ".") + "."
}

// printHelp prints the help of a command, beginning with its examples.
func printHelp(cmd *cobra.Command, _ []string) {
	out := cmd.OutOrStdout()
	printIntroduction(cmd)
	fmt.Fprintf(out, "usage: %s\n", cmd.UseLine())
	lastTitle := ""
	for _, c := range cmd.Commands() {
		if !c.IsAvailableCommand() {
			continue
		}
		if title := cmp.Or(c.GroupID, "commands"); title != lastTitle {
			fmt.Fprintf(out, "\n%s:\n", title)
			lastTitle = title
		}
		fmt.Fprintf(out, "  %-*s  %s\n", c.NamePadding(), c.Name(), c.Short)
	}
	flags := cmd.LocalNonPersistentFlags()
	if !cmd.HasParent() {
		flags = cmd.PersistentFlags()
	}
	flags.SortFlags = false
	if flags.HasAvailableFlags() {
		fmt.Fprintf(out, "\nflags:\n%s", flags.FlagUsagesWrapped(100))
	}
	if cmd.HasParent() {
		fmt.Fprintln(out, "\n\"heddle --help\" lists the flags of all commands, such as --engine and --output.")
	}
}
