package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/limittext"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/text/english"
)

func (p *program) limitCommand() *cobra.Command {
	noun := &cobra.Command{
		Use:   "limit COMMAND",
		Short: "manage concurrency limits and rate limits",
		Example: `heddle limit set smtp/gmail.com --running 20 --rate 100/1m
heddle limit list`,
	}
	addSubcommands(noun, p.limitListCommand(), p.limitSetCommand(), p.limitDeleteCommand(), p.limitCloseCommand(), p.limitOpenCommand())
	return noun
}

// completeLimits completes the names of limits. With includeResources, it adds the resources that have no limit of their
// own.
func (p *program) completeLimits(includeResources bool) cobra.CompletionFunc {
	return p.completeFromEngine(func(ctx context.Context, e *dial.Engine, prefix string) ([]cobra.Completion, error) {
		res, err := e.Limits.List(ctx, connect.NewRequest(&heddlev1.LimitServiceListRequest{}))
		if err != nil {
			return nil, err
		}
		var names []cobra.Completion
		known := map[string]bool{}
		for _, l := range res.Msg.GetLimits() {
			known[l.GetMatch()] = true
			if strings.HasPrefix(l.GetMatch(), prefix) {
				names = append(names, cobra.CompletionWithDesc(l.GetMatch(), limittext.Whole(l)))
			}
		}
		if !includeResources {
			return names, nil
		}
		found, err := e.Limits.Resources(ctx, connect.NewRequest(&heddlev1.LimitServiceResourcesRequest{Prefix: prefix}))
		if err != nil {
			return names, nil // the names of the limits are still useful
		}
		for _, r := range found.Msg.GetResources() {
			if !known[r.GetName()] {
				names = append(names, output.Plain(r.GetName()))
			}
		}
		return names, nil
	})
}

func (p *program) limitListCommand() *cobra.Command {
	return &cobra.Command{
		Use:         "list",
		Short:       "list limits, their current usage, and temporarily closed (paused) resources",
		Example:     "heddle limit list",
		SuggestFor:  []string{"ls", "get", "show"},
		Annotations: allowsCSV,
		Args:        namedArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			res, err := e.Limits.List(cmd.Context(), connect.NewRequest(&heddlev1.LimitServiceListRequest{}))
			if err != nil {
				return err
			}
			return p.printLimits(res.Msg)
		},
	}
}

// closedText says until when a resource is closed, and why.
func (p *program) closedText(c *heddlev1.Closed) string {
	text := c.GetResource() + " is closed until " + p.timeText(c.GetUntil())
	if c.GetCause() != "" {
		text += "; the cause: " + c.GetCause()
	}
	return text
}

func (p *program) printLimits(res *heddlev1.LimitServiceListResponse) error {
	use := map[string]*heddlev1.LimitUse{}
	for _, u := range res.GetUse() {
		use[u.GetMatch()] = u
	}
	switch {
	case p.quiet:
		for _, l := range res.GetLimits() {
			if err := p.out.Line("%s", l.GetMatch()); err != nil {
				return err
			}
		}
		return nil
	case p.format == output.JSON:
		return p.out.Message(res)
	case p.format == output.CSV:
		var rows [][]string
		for _, l := range res.GetLimits() {
			row := []string{l.GetMatch(), limittext.Running(l.GetRunning()), limittext.Weight(l.GetWeight()), "", "", "", limittext.Rate(l), ""}
			if countsJobs(l) {
				u := use[l.GetMatch()]
				row[3] = strconv.FormatInt(u.GetRunning(), 10)
				row[4] = strconv.FormatInt(u.GetWaitingJobs(), 10)
				row[5] = strconv.FormatInt(u.GetFull(), 10)
			}
			rows = append(rows, row)
		}
		for _, c := range res.GetClosed() {
			rows = append(rows, []string{c.GetResource(), "", "", "", "", "", "", utcText(c.GetUntil())})
		}
		return p.out.CSV([]string{"limit", "at once", "weight", "running", "waiting", "full", "rate", "closed until"}, rows)
	}
	g := output.Grid{Columns: []output.Column{{Title: "limit", Cut: true}, {Title: "at once"}, {Title: "rate"}, {Title: "weight"}, {Title: "running"}, {Title: "waiting"}, {Title: "full"}}}
	for _, l := range res.GetLimits() {
		running := ""
		waiting := ""
		full := ""
		if countsJobs(l) {
			u := use[l.GetMatch()]
			running = english.Number(u.GetRunning())
			waiting = english.Number(u.GetWaitingJobs())
			if u.GetMoreWaiting() {
				waiting += "+"
			}
			switch n := u.GetFull(); {
			case n > 0 && strings.HasSuffix(l.GetMatch(), "*"):
				full = english.Number(n) + " of them"
			case n > 0:
				full = "yes"
			}
		}
		g.Rows = append(g.Rows, []string{l.GetMatch(), limittext.Running(l.GetRunning()), limittext.Rate(l), limittext.Weight(l.GetWeight()), running, waiting, full})
	}
	if err := p.out.Grid(g); err != nil {
		return err
	}
	for _, c := range res.GetClosed() {
		if err := p.out.Line("%s", p.closedText(c)); err != nil {
			return err
		}
	}
	return nil
}

// limitFlags are the settings of a limit, as they are typed.
type limitFlags struct {
	running, rate, weight string
	smooth                bool
}

func (p *program) limitSetCommand() *cobra.Command {
	var flags limitFlags
	cmd := &cobra.Command{
		Use:   "set RESOURCE",
		Short: "create or update a limit",
		Long: `Creates a limit, or updates only the settings that you pass.

RESOURCE is a name that jobs declare in their "uses" option, or one of queue/QUEUE, kind/KIND,
key/KEY and tenant/TENANT. If it ends in *, the limit applies to every resource name with that
prefix.`,
		Example: `heddle limit set smtp/gmail.com --running 20
heddle limit set 'smtp/*' --rate 100/1m
heddle limit set tenant/acme --weight 3`,
		SuggestFor:        []string{"create", "add", "new", "put", "update", "edit"},
		Args:              namedArgs("RESOURCE"),
		ValidArgsFunction: p.completeLimits(true),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.applyTo(cmd.Flags(), &heddlev1.Limit{Match: args[0]}); err != nil {
				return err // bad flags are refused before the engine is called
			}
			return p.setLimit(cmd, &flags, args[0])
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&flags.running, "running", "", "maximum `number` of jobs that use the resource at once, or unlimited; if empty, a broader matching limit applies")
	f.StringVar(&flags.rate, "rate", "", "maximum `rate` of job starts, such as 100/1m, or unlimited; if empty, a broader matching limit applies")
	f.BoolVar(&flags.smooth, "smooth", false, "spread job starts evenly over the rate's period")
	f.StringVar(&flags.weight, "weight", "", "relative `share` of worker slots for a fairness key or tenant, "+
		"0.01 to 100; if empty, it is inherited from a broader matching limit, or is 1")
	completeFlag(cmd, "running", fixedCompletions("unlimited"))
	completeFlag(cmd, "rate", fixedCompletions("unlimited"))
	completeFlag(cmd, "weight", fixedCompletions())
	return cmd
}

// applyTo copies the flags that were given into a limit.
func (f *limitFlags) applyTo(flags *pflag.FlagSet, to *heddlev1.Limit) error {
	if !flags.Changed("running") && !flags.Changed("rate") && !flags.Changed("smooth") && !flags.Changed("weight") {
		return usageErrorf("nothing to set; pass --running, --rate or --weight, as in: heddle limit set %s --running 20", to.GetMatch())
	}
	if flags.Changed("running") {
		n, ok := parseJobCount(f.running)
		if !ok {
			return usageErrorf(`--running: %q is not a positive integer or "unlimited"`, f.running)
		}
		to.Running = n
	}
	if flags.Changed("rate") {
		jobsText, periodText, hasPeriod := strings.Cut(f.rate, "/")
		n, ok := parseJobCount(jobsText)
		per, err := when.Duration(periodText)
		if !ok || hasPeriod != (n > 0) || hasPeriod && (err != nil || per <= 0) {
			return usageErrorf(`--rate: %q is not a rate such as 100/1m, or "unlimited"`, f.rate)
		}
		to.Rate, to.Per = n, nil
		if hasPeriod {
			to.Per = durationpb.New(per)
		}
	}
	if flags.Changed("smooth") || to.GetRate() <= 0 {
		to.Smooth = f.smooth
	}
	if flags.Changed("weight") {
		w, err := strconv.ParseFloat(f.weight, 64)
		if f.weight != "" && (err != nil || !(w >= 0.01 && w <= 100)) {
			return usageErrorf("--weight: %q is not a number from 0.01 to 100", f.weight)
		}
		to.Weight = w
	}
	return nil
}

// parseJobCount parses a positive number or "unlimited". It returns 0 for an empty text.
func parseJobCount(text string) (int32, bool) {
	switch text {
	case "":
		return 0, true
	case "unlimited":
		return resource.Unlimited, true
	}
	n, err := strconv.ParseInt(text, 10, 32)
	return int32(n), err == nil && n > 0
}

func (p *program) setLimit(cmd *cobra.Command, flags *limitFlags, match string) error {
	e, err := p.openEngine()
	if err != nil {
		return err
	}
	all, err := e.Limits.List(cmd.Context(), connect.NewRequest(&heddlev1.LimitServiceListRequest{}))
	if err != nil {
		return err
	}
	limit, oldText := &heddlev1.Limit{Match: match}, ""
	for _, l := range all.Msg.GetLimits() {
		if l.GetMatch() == match {
			limit = l
			oldText = limittext.Whole(l)
		}
	}
	if err := flags.applyTo(cmd.Flags(), limit); err != nil {
		return err
	}
	res, err := e.Limits.Put(cmd.Context(), connect.NewRequest(&heddlev1.LimitServicePutRequest{Limit: limit, Overwrite: true}))
	if err != nil {
		return err
	}
	for _, warning := range res.Msg.GetWarnings() {
		p.warnAbout(match, warning)
	}
	newText := limittext.Whole(limit)
	if oldText != "" && oldText != newText {
		newText += fmt.Sprintf(" (was %s)", oldText)
	}
	return p.printResult(res.Msg, match, "%s: %s", match, newText)
}

func (p *program) limitCloseCommand() *cobra.Command {
	var durationText string
	cmd := &cobra.Command{
		Use:   "close RESOURCE",
		Short: "temporarily stop starting jobs that use a resource, such as a mail server",
		Long: `Temporarily closes a resource (a name in the "uses" option of jobs, such as smtp/gmail.com), for
example during maintenance.

Running jobs finish, but no other job that uses the resource starts. When the resource reopens,
concurrency ramps up: it starts at one job, and grows by one for each job that finishes.`,
		Example:           "heddle limit close smtp/gmail.com --for 30m",
		SuggestFor:        []string{"pause", "stop", "shut"},
		Args:              namedArgs("RESOURCE"),
		ValidArgsFunction: p.completeLimits(true),
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := when.Duration(durationText)
			if err != nil || d <= 0 {
				return usageErrorf("--for: %q is not a duration such as 30m", durationText)
			}
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			res, err := e.Limits.Close(cmd.Context(), connect.NewRequest(&heddlev1.LimitServiceCloseRequest{Resource: args[0], For: durationpb.New(d)}))
			if err != nil {
				return err
			}
			return p.printResult(res.Msg, args[0], "%s is closed for %s", args[0], when.Span(d))
		},
	}
	cmd.Flags().StringVar(&durationText, "for", "1h", "`duration` for which no job that uses the resource starts")
	completeFlag(cmd, "for", fixedCompletions())
	return cmd
}

func (p *program) limitOpenCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "open RESOURCE",
		Short:             "reopen a closed resource now",
		Example:           "heddle limit open smtp/gmail.com",
		SuggestFor:        []string{"resume", "start"},
		Args:              namedArgs("RESOURCE"),
		ValidArgsFunction: p.completeLimits(true),
		RunE: func(cmd *cobra.Command, args []string) error {
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			res, err := e.Limits.Open(cmd.Context(), connect.NewRequest(&heddlev1.LimitServiceOpenRequest{Resource: args[0]}))
			if err != nil {
				return err
			}
			return p.printResult(res.Msg, args[0], "%s is open", args[0])
		},
	}
}

func (p *program) limitDeleteCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:               "delete RESOURCE",
		Short:             "delete a limit",
		Long:              "Deletes a limit. If a broader limit matches the resource, that limit applies instead.",
		Example:           "heddle limit delete smtp/gmail.com --yes",
		SuggestFor:        []string{"rm", "remove", "del"},
		Args:              namedArgs("RESOURCE"),
		ValidArgsFunction: p.completeLimits(false),
		RunE: func(cmd *cobra.Command, args []string) error {
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			if err := p.confirm(yes, "%sDelete the limit %s?", p.enginePrefix(), args[0]); err != nil {
				return err
			}
			res, err := e.Limits.Delete(cmd.Context(), connect.NewRequest(&heddlev1.LimitServiceDeleteRequest{Match: args[0]}))
			if err != nil {
				return err
			}
			return p.printResult(res.Msg, args[0], "the limit %s is deleted", args[0])
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

// countsJobs reports whether the engine counts the jobs under a limit. It does not for a mere weight.
func countsJobs(l *heddlev1.Limit) bool { return l.GetRunning() > 0 || l.GetRate() > 0 }
