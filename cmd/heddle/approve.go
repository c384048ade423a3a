package main

import (
	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (p *program) approveCommand() *cobra.Command {
	var note string
	cmd := &cobra.Command{
		Use:   "approve ID [KEY=VALUE]",
		Short: "approve a pending approval",
		Long: `Approves a workflow node that is waiting for a person's decision. If the approval has a form, fill in its
fields with pairs such as people=500.`,
		Example: `heddle approve 01a28863-1f0e/sent
heddle approve 01a28863-1f0e/budget cents=50000 --note 'as agreed'`,
		SuggestFor:        []string{"accept", "confirm", "decide"},
		Args:              func(cmd *cobra.Command, args []string) error { return namedArgs("ID")(cmd, args[:min(len(args), 1)]) },
		ValidArgsFunction: p.completeIDs(),
		RunE: func(cmd *cobra.Command, args []string) error {
			values, err := pairsToJSON(args[1:])
			if err != nil {
				return usageError{err}
			}
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			n, err := findWait(cmd.Context(), e, args[0])
			if err != nil {
				return err
			}
			res, err := e.Approvals.Decide(cmd.Context(), connect.NewRequest(&heddlev1.ApprovalServiceDecideRequest{
				WorkflowId: n.workflow, Node: n.number, Decision: &heddlev1.Decision{Note: note, ValuesJson: values},
			}))
			if err != nil {
				return err
			}
			return p.printWaitOutcome(res.Msg, n, args[0], heddlev1.State_STATE_SUCCEEDED)
		},
	}
	cmd.Flags().StringVar(&note, "note", "", "`comment` to record with the decision")
	return cmd
}

func (p *program) approvalCommand() *cobra.Command {
	noun := &cobra.Command{
		Use:     "approval COMMAND",
		Short:   "list pending approvals, and create approval links",
		Example: "heddle approval list",
	}
	addSubcommands(noun, p.approvalListCommand(), p.approvalLinkCommand())
	return noun
}

func (p *program) approvalListCommand() *cobra.Command {
	var maxRows int32
	cmd := &cobra.Command{
		Use:         "list",
		Short:       "list pending approvals, the most urgent first",
		Example:     "heddle approval list",
		SuggestFor:  []string{"ls", "get", "show"},
		Annotations: allowsCSV,
		Args:        namedArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			all, nextPageToken, err := readPages(maxRows, func(size int32, token string) ([]*heddlev1.Approval, string, error) {
				res, err := e.Approvals.List(cmd.Context(), connect.NewRequest(&heddlev1.ApprovalServiceListRequest{PageSize: size, PageToken: token}))
				if err != nil {
					return nil, "", err
				}
				return res.Msg.GetApprovals(), res.Msg.GetNextPageToken(), nil
			})
			if err != nil {
				return err
			}
			p.sayIfMoreRows(len(all), nextPageToken)
			return p.printApprovals(all, nextPageToken)
		},
	}
	addRowsFlag(cmd, &maxRows, 50)
	return cmd
}

func (p *program) printApprovals(all []*heddlev1.Approval, nextPageToken string) error {
	id := func(a *heddlev1.Approval) string { return node{a.GetWorkflowId(), a.GetNode()}.String() }
	switch {
	case p.quiet:
		for _, a := range all {
			if err := p.out.Line("%s", id(a)); err != nil {
				return err
			}
		}
		return nil
	case p.format == output.JSON:
		return p.out.Message(&heddlev1.ApprovalServiceListResponse{Approvals: all, NextPageToken: nextPageToken})
	case p.format == output.CSV:
		var rows [][]string
		for _, a := range all {
			rows = append(rows, []string{id(a), a.GetWorkflow(), a.GetName(), a.GetQuestion().GetTitle(), utcText(a.GetUntil())})
		}
		return p.out.CSV([]string{"id", "workflow", "name", "question", "until"}, rows)
	}
	g := output.Grid{Columns: []output.Column{{Title: "id"}, {Title: "question", Spare: true}, {Title: "workflow", Spare: true}, {Title: "until", Spare: true}}}
	for _, a := range all {
		until := ""
		if a.GetUntil() != nil {
			until = when.Show(a.GetUntil().AsTime(), p.now)
		}
		g.Rows = append(g.Rows, []string{id(a), a.GetQuestion().GetTitle(), a.GetWorkflow(), until})
	}
	return p.out.Grid(g)
}

func (p *program) approvalLinkCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "link ID NAME",
		Short: "create an approval link for someone without an account",
		Long: `Prints a single-use link with which someone without an account can approve or reject. NAME is the
recipient, and is recorded as the person who decided. Anyone who has the link can use it.`,
		Example:           "heddle approval link 01a28863-1f0e/refund ada@example.com",
		Args:              namedArgs("ID", "NAME"),
		ValidArgsFunction: p.completeIDs(),
		RunE: func(cmd *cobra.Command, args []string) error {
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			n, err := findWait(cmd.Context(), e, args[0])
			if err != nil {
				return err
			}
			res, err := e.Approvals.Link(cmd.Context(), connect.NewRequest(&heddlev1.ApprovalServiceLinkRequest{WorkflowId: n.workflow, Node: n.number, By: args[1]}))
			if err != nil {
				return err
			}
			if p.format == output.JSON {
				return p.out.Message(res.Msg)
			}
			return p.out.Line("%s", res.Msg.GetUrl())
		},
	}
}
