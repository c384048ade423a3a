package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const referenceFile = "../../docs/commands.md"

var update = flag.Bool("update", false, "let TestTheReferenceIsFresh write "+referenceFile)

// The command reference is generated from the help texts, so that nobody writes it twice.
func TestTheReferenceIsFresh(t *testing.T) {
	want := newReference(t).markdown()
	if *update {
		if err := os.WriteFile(referenceFile, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(referenceFile)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is stale; run make generate, or go test ./cmd/heddle -run TestTheReferenceIsFresh -update", referenceFile)
	}
}

const referenceHead = `<!-- Generated from the help of the commands by "make generate". Do not edit. -->

# Commands and flags

This page describes every ` + "`heddle`" + ` command and its flags. For more examples, run a command with ` + "`--help`" + `.
[The command line](cli.md) explains IDs, search terms, output formats and exit codes, and
[the glossary](words.md) defines Heddle's terms.
`

// minCommandsOfSharedFlag is how many commands must have a flag for the reference to describe it only once.
const minCommandsOfSharedFlag = 3

// reference is what the page says.
type reference struct {
	globalFlags, sharedFlags []flagHelp
	commands                 []commandHelp
}

// commandHelp is the help of a command that has no commands below it.
type commandHelp struct {
	path, group, example, text string
	arguments                  string // such as ID [VALUE]
	flags                      []flagHelp
}

// flagHelp is the help of a flag.
type flagHelp struct {
	name     string // with its dashes
	spelling string // with its short form and its value
	text     string
}

func newReference(t *testing.T) *reference {
	t.Helper()
	root := (&program{}).rootCommand()
	r := &reference{globalFlags: flagsOf(root.PersistentFlags())}
	for _, cmd := range root.Commands() {
		r.addCommand(t, cmd, cmd.GroupID)
	}
	uses := map[flagHelp]int{}
	for _, command := range r.commands {
		for _, f := range command.flags {
			uses[f]++
			// Commands refer to a shared flag by its name, so a name can have only one meaning there.
			if uses[f] == minCommandsOfSharedFlag && !hasFlag(r.sharedFlags, f.name) {
				r.sharedFlags = append(r.sharedFlags, f)
			}
		}
	}
	slices.SortFunc(r.sharedFlags, func(a, b flagHelp) int { return cmp.Compare(a.name, b.name) })
	return r
}

func hasFlag(flags []flagHelp, name string) bool {
	return slices.ContainsFunc(flags, func(f flagHelp) bool { return f.name == name })
}

// addCommand adds a command, or those below it.
func (r *reference) addCommand(t *testing.T, cmd *cobra.Command, group string) {
	t.Helper()
	if cmd.Hidden {
		return
	}
	if cmd.HasSubCommands() {
		for _, below := range cmd.Commands() {
			r.addCommand(t, below, group)
		}
		return
	}
	command := commandHelp{path: cmd.CommandPath(), group: group, text: description(cmd), flags: flagsOf(cmd.LocalNonPersistentFlags())}
	command.example, _, _ = strings.Cut(cmd.Example, "\n")
	_, command.arguments, _ = strings.Cut(cmd.Use, " ")
	if cmd.DisableFlagParsing {
		command.readPrintedHelp(t)
	}
	r.commands = append(r.commands, command)
}

// flagsOf returns the flags of a set in the order of the help.
func flagsOf(set *pflag.FlagSet) (flags []flagHelp) {
	set.SortFlags = false
	set.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, text := pflag.UnquoteUsage(f)
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			text += " (default " + f.DefValue + ")"
		}
		spelling := strings.TrimSpace("--" + f.Name + " " + value)
		if f.Shorthand != "" {
			spelling = "-" + f.Shorthand + ", " + spelling
		}
		flags = append(flags, flagHelp{name: "--" + f.Name, spelling: spelling, text: text})
	})
	return flags
}

// printedFlag is a flag as the package flag prints it: its name, its value and its text.
var printedFlag = regexp.MustCompile(`(?m)^  -(\S+)(.*)\n    \t(.*)$`)

// readPrintedHelp adds what a command prints that reads its flags by itself.
func (c *commandHelp) readPrintedHelp(t *testing.T) {
	t.Helper()
	printed := call(nil, append(strings.Fields(c.path)[1:], "--help")...)
	_, fromUsage, _ := strings.Cut(printed.out+printed.err, "usage: ")
	usageAndText, flags, _ := strings.Cut(fromUsage, "\nflags:\n")
	_, text, _ := strings.Cut(usageAndText, "\n")
	c.text += "\n\n" + strings.Trim(text, "\n")
	for _, m := range printedFlag.FindAllStringSubmatch(flags, -1) {
		c.flags = append(c.flags, flagHelp{name: "--" + m[1], spelling: "--" + m[1] + m[2], text: m[3]})
	}
	if len(c.flags) == 0 {
		t.Fatalf("found no flags in the help of %s:\n%s%s", c.path, printed.out, printed.err)
	}
}

func (r *reference) markdown() string {
	page := &strings.Builder{}
	page.WriteString(referenceHead)
	page.WriteString("\n## Flags of all commands that call an engine\n")
	writeFlags(page, r.globalFlags)
	page.WriteString("\n## Shared flags\n")
	writeFlags(page, r.sharedFlags)
	lastGroup := ""
	for _, command := range r.commands {
		if command.group != lastGroup {
			fmt.Fprintf(page, "\n## %s%s\n", strings.ToUpper(command.group[:1]), command.group[1:])
			lastGroup = command.group
		}
		r.writeCommand(page, command)
	}
	return page.String()
}

func (r *reference) writeCommand(page *strings.Builder, command commandHelp) {
	fmt.Fprintf(page, "\n### %s\n", command.path)
	if command.example != command.path {
		fmt.Fprintf(page, "\n```sh\n%s\n```\n", command.example)
	}
	if command.arguments != "" {
		fmt.Fprintf(page, "\nArguments: `%s`\n", command.arguments)
	}
	writeText(page, command.text)
	if command.path == "heddle dev" {
		writeFlags(page, slices.DeleteFunc(slices.Clone(command.flags), r.isFlagOfServer))
		page.WriteString("\nIt also has most flags of [the engine](#heddle-engine-serve) and [the worker](#heddle-worker-run); `--help` lists them.\n")
		return
	}
	var own []flagHelp
	var names []string
	for _, f := range command.flags {
		if slices.Contains(r.sharedFlags, f) {
			names = append(names, "`"+f.name+"`")
		} else {
			own = append(own, f)
		}
	}
	writeFlags(page, own)
	if len(names) > 0 {
		fmt.Fprintf(page, "\n[Shared flags](#shared-flags): %s\n", strings.Join(names, ", "))
	}
}

// isFlagOfServer reports whether the engine or the ready-made worker has a flag of the same name.
func (r *reference) isFlagOfServer(f flagHelp) bool {
	return slices.ContainsFunc(r.commands, func(c commandHelp) bool {
		return (c.path == "heddle engine serve" || c.path == "heddle worker run") && hasFlag(c.flags, f.name)
	})
}

func writeFlags(page *strings.Builder, flags []flagHelp) {
	if len(flags) > 0 {
		page.WriteString("\n")
	}
	for _, f := range flags {
		fmt.Fprintf(page, "- `%s`: %s\n", f.spelling, escapeMarkdown(f.text))
	}
}

// writeText writes the paragraphs of a help text. What several commands say becomes a link.
func writeText(page *strings.Builder, text string) {
	text = strings.NewReplacer(
		idsOrWordsHelp, "The command accepts [IDs or search terms](cli.md#changing-work).",
		wordsHelp, "The command accepts [search terms](cli.md#finding-jobs).",
		despiteHelp, "After an alert or a refund, the command is [refused without --despite](repair-reference.md#refused-repairs).",
	).Replace(text)
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		if strings.HasPrefix(paragraph, " ") || strings.Contains(paragraph, "\n ") {
			fmt.Fprintf(page, "\n```text\n%s\n```\n", paragraph)
		} else {
			fmt.Fprintf(page, "\n%s\n", escapeMarkdown(paragraph))
		}
	}
}

var escapeMarkdown = strings.NewReplacer("*", `\*`, "<", `\<`, "~", `\~`).Replace
