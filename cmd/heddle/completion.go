package main

import (
	"context"
	"io"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/engines"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// completionTimeout is how long the tab key waits for the engine. Tests raise it.
var completionTimeout = time.Second

func (p *program) completionCommand() *cobra.Command {
	shells := map[string]func(*cobra.Command, io.Writer) error{
		"bash":       writeBashCompletion,
		"zsh":        (*cobra.Command).GenZshCompletion,
		"fish":       func(root *cobra.Command, w io.Writer) error { return root.GenFishCompletion(w, true) },
		"powershell": (*cobra.Command).GenPowerShellCompletionWithDesc,
	}
	return &cobra.Command{
		Use:   "completion SHELL",
		Short: "print a completion script for bash, zsh, fish or powershell",
		Long: `Prints a script that completes commands, flags, names and IDs when you press the tab key.

  bash        eval "$(heddle completion bash)"         in ~/.bashrc
  zsh         eval "$(heddle completion zsh)"          in ~/.zshrc, after compinit
  fish        heddle completion fish | source          in ~/.config/fish/config.fish
  powershell  heddle completion powershell | Out-String | Invoke-Expression   in $PROFILE`,
		Example:   "heddle completion bash",
		ValidArgs: []cobra.Completion{"bash", "zsh", "fish", "powershell"},
		Args:      namedArgs("SHELL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			write, ok := shells[strings.ToLower(args[0])]
			if !ok {
				return usageErrorf("%q is not bash, zsh, fish or powershell", args[0])
			}
			return write(cmd.Root(), p.out)
		},
	}
}

// bashFallback replaces the function that needs the package bash-completion, which many machines lack.
const bashFallback = `
if ! declare -F _get_comp_words_by_ref >/dev/null 2>&1; then
    __heddle_init_completion()
    {
        local line=${COMP_LINE:0:COMP_POINT}
        read -ra words <<<"$line"
        [[ $line == *[[:space:]] ]] && words+=("")
        cword=$((${#words[@]} - 1))
        cur=${words[cword]}
    }
fi
`

func writeBashCompletion(root *cobra.Command, w io.Writer) error {
	if err := root.GenBashCompletionV2(w, true); err != nil {
		return err
	}
	_, err := io.WriteString(w, bashFallback)
	return err
}

// completeFlag sets what completes the value of a flag.
func completeFlag(cmd *cobra.Command, flag string, f cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, f); err != nil {
		panic(err) // the flag does not exist: a mistake in this program
	}
}

func (p *program) completeEngines(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return engines.Names(p.env), cobra.ShellCompDirectiveNoFileComp
}

// completeFromEngine completes the first argument with what the engine has.
func (p *program) completeFromEngine(ask func(ctx context.Context, e *dial.Engine, prefix string) ([]cobra.Completion, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		e, err := p.openEngine()
		if err != nil || len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(cmd.Context()), completionTimeout)
		defer cancel()
		found, err := ask(ctx, e, prefix)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// completeIDs completes the ids with the typed prefix or, if that is short, those of the newest workflows.
func (p *program) completeIDs() cobra.CompletionFunc {
	return p.completeFromEngine(func(ctx context.Context, e *dial.Engine, prefix string) ([]cobra.Completion, error) {
		if len(prefix) >= 4 {
			res, err := e.Workflows.FindIds(ctx, connect.NewRequest(&heddlev1.FindIdsRequest{Prefix: prefix, Limit: 50}))
			if err != nil {
				return nil, err
			}
			return res.Msg.GetIds(), nil
		}
		res, err := e.Workflows.List(ctx, connect.NewRequest(&heddlev1.ListRequest{PageSize: 20}))
		if err != nil {
			return nil, err
		}
		var ids []cobra.Completion
		for _, w := range res.Msg.GetWorkflows() {
			ids = append(ids, cobra.CompletionWithDesc(w.GetId(), output.Plain(w.GetName()+" "+stateWord(w))))
		}
		return ids, nil
	})
}

func fixedCompletions(all ...cobra.Completion) cobra.CompletionFunc {
	return cobra.FixedCompletions(all, cobra.ShellCompDirectiveNoFileComp)
}
