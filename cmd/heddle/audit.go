package main

import (
	"cmp"
	"context"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (p *program) audit() *cobra.Command {
	var most int32
	cmd := p.calls(&cobra.Command{
		Use:         "audit",
		Short:       "who did what, newest first",
		Example:     "heddle audit -n 10",
		Annotations: withRows,
		Args:        takes(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		all, more, err := pages(most, func(size int32, token string) ([]*heddlev1.Deed, string, error) {
			res, err := e.Audit.List(ctx, connect.NewRequest(&heddlev1.AuditServiceListRequest{PageSize: size, PageToken: token}))
			if err != nil {
				return nil, "", err
			}
			return res.Msg.GetDeeds(), res.Msg.GetNextPageToken(), nil
		})
		if err != nil {
			return err
		}
		defer p.more(len(all), more)
		return listing[*heddlev1.Deed]{
			id: (*heddlev1.Deed).GetId, none: "nothing has been changed by hand",
			columns: []output.Column{{Title: "when"}, {Title: "by", Cut: true}, {Title: "action"}, {Title: "on", Cut: true}, {Title: "note", Spare: true}},
			row: func(d *heddlev1.Deed) []string {
				on, note := p.subject(d)
				return []string{p.ago(d.GetAt()), d.GetAuthor(), d.GetAction(), on, note}
			},
			fields: "at,by,action,workflow,name,node,nodes,note,unique",
			record: func(d *heddlev1.Deed) []string {
				return []string{
					utc(d.GetAt()), d.GetAuthor(), d.GetAction(), d.GetWorkflowId(), d.GetWorkflow(), decimal(int64(d.GetNode())), decimal(int64(d.GetNodes())), d.GetNote(), d.GetUnique(),
				}
			},
		}.print(p, all, &heddlev1.AuditServiceListResponse{Deeds: all, NextPageToken: more})
	})
	rowsFlag(cmd, &most, 50)
	return cmd
}

// subject says to what something was done, and returns what is left of its note.
func (p *program) subject(d *heddlev1.Deed) (on, note string) {
	switch {
	case d.GetNodes() == 0:
		return d.GetNote(), ""
	case d.GetNodes() > 1:
		return howMany(int64(d.GetNodes()), "job") + " of " + cmp.Or(d.GetUnique(), d.GetWorkflow(), d.GetWorkflowId(), "several workflows"), d.GetNote()
	}
	on = p.short(d.GetWorkflowId())
	if d.GetNode() > 0 && d.GetWorkflow() != "" {
		on += "/" + decimal(int64(d.GetNode()))
	}
	if name := strings.TrimSpace(d.GetWorkflow() + " " + d.GetUnique()); name != "" {
		on += " (" + name + ")"
	}
	return on, d.GetNote()
}
