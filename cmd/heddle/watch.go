package main

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
)

func (p *program) watchCommand() *cobra.Command {
	var options followOptions
	cmd := &cobra.Command{
		Use:   "watch ID",
		Short: "show the progress of a workflow, batch or job until it finishes",
		Long: `Shows the progress of a workflow, batch or job until it finishes, including what it is waiting for.
The command reconnects if the engine restarts. Ctrl+C stops watching; the work keeps running. With
--output json, one line is printed for each change.

The exit code is 0 if the work succeeded, 3 if it finished without success, and 5 if --timeout
expired.`,
		Example: `heddle watch 01a28975-d9e4
heddle watch 01a28975-d9e4 --timeout 10m -o json`,
		SuggestFor:        []string{"wait", "follow", "attach"},
		Args:              namedArgs("ID"),
		ValidArgsFunction: p.completeIDs(),
		RunE: func(cmd *cobra.Command, args []string) error {
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			n, err := p.lookUp(cmd.Context(), e, args[0])
			if err != nil {
				return err
			}
			// An engine that has never answered is more likely a wrong address than a restart.
			if _, err := readSnapshot(cmd.Context(), e, n, time.Millisecond); err != nil {
				return err
			}
			return p.watchToEnd(cmd.Context(), e, n, options)
		},
	}
	addTimeoutFlag(cmd, &options.timeout)
	return cmd
}

// watchToEnd follows work, and prints how it has ended.
func (p *program) watchToEnd(ctx context.Context, e *dial.Engine, n node, options followOptions) error {
	if p.format == output.JSON && !p.quiet {
		options.afterPoll = p.snapshotPrinter()
	}
	s, err := p.follow(ctx, e, n, options)
	switch {
	case err != nil:
	case p.quiet:
		err = p.out.Line("%s", s.node)
	case p.format == output.Table && p.errorUnlessSucceeded(s) == nil:
		err = p.out.Line("%s", p.endText(s))
	}
	if err != nil {
		return err
	}
	return p.errorUnlessSucceeded(s)
}

// snapshotPrinter returns a function that prints each snapshot as a line of JSON, unless it is the same as the one before.
func (p *program) snapshotPrinter() func(context.Context, snapshot, *output.Progress) error {
	var last []byte
	return func(_ context.Context, s snapshot, line *output.Progress) error {
		text, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(s.response)
		if err != nil || bytes.Equal(text, last) {
			return err
		}
		last = text
		line.Clear()
		return json.NewEncoder(p.out).Encode(json.RawMessage(text))
	}
}

func addTimeoutFlag(cmd *cobra.Command, d *time.Duration) {
	cmd.Flags().Func("timeout", "stop waiting after this `time`, such as 90s or 1h30m; the work continues", func(text string) (err error) {
		*d, err = when.Duration(text)
		return err
	})
}
