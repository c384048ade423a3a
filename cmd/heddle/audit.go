package main

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (p *program) audit() *cobra.Command {
	var most int32
	var filter auditFilter
	cmd := p.calls(&cobra.Command{
		Use:   "audit",
		Short: "who did what, newest first",
		Long: `Lists the changes that people and programs have made. --type lists who submitted, who read payloads, what was refused
and who logged in. With --by, --action or --run, all types are searched.`,
		Example: `heddle audit -n 10
heddle audit --type refusal --since 1h
heddle audit --action cancel
heddle audit --by ada --type read`,
		Annotations: withRows,
		Args:        takes(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		req, err := filter.request(ctx, e, p.now)
		if err != nil {
			return err
		}
		none := "nothing has been changed by hand"
		if filter.isSet() {
			none = "no entry of the audit matches"
		}
		all, more, err := pages(most, func(size int32, token string) ([]*heddlev1.Deed, string, error) {
			req.PageSize = size
			req.PageToken = token
			res, err := e.Audit.List(ctx, connect.NewRequest(req))
			if err != nil {
				return nil, "", err
			}
			if filter.isSet() && len(res.Msg.GetTypes()) == 0 {
				return nil, "", errors.New("this engine cannot search the audit; upgrade all engines")
			}
			return res.Msg.GetDeeds(), res.Msg.GetNextPageToken(), nil
		})
		if err != nil {
			return err
		}
		defer p.more(len(all), more)
		return listing[*heddlev1.Deed]{
			id: (*heddlev1.Deed).GetId, none: none,
			columns: []output.Column{{Title: "when"}, {Title: "by", Cut: true}, {Title: "action"}, {Title: "on", Cut: true}, {Title: "note", Spare: true}},
			row: func(d *heddlev1.Deed) []string {
				on, note := p.subject(d)
				return []string{p.ago(d.GetAt()), d.GetAuthor(), d.GetAction(), on, withTimesAndAddress(note, d)}
			},
			fields: "at,by,action,workflow,name,node,nodes,note,unique,type,address,times,runs",
			record: func(d *heddlev1.Deed) []string {
				return []string{
					utc(d.GetAt()), d.GetAuthor(), d.GetAction(), d.GetWorkflowId(), d.GetWorkflow(), decimal(int64(d.GetNode())), decimal(int64(d.GetNodes())), d.GetNote(), d.GetUnique(),
					d.GetType(), d.GetAddress(), decimal(d.GetTimes()), strings.Join(d.GetRuns(), " "),
				}
			},
		}.print(p, all, &heddlev1.AuditServiceListResponse{Deeds: all, NextPageToken: more})
	})
	rowsFlag(cmd, &most, 50)
	filter.addFlags(cmd)
	return cmd
}

// subject says to what something was done, and returns what is left of its note.
func (p *program) subject(d *heddlev1.Deed) (on, note string) {
	switch {
	case d.GetNodes() == 0:
		return d.GetNote(), ""
	case d.GetNodes() > 1 && isAboutWholeRuns(d):
		return howMany(int64(d.GetNodes()), "run"), d.GetNote()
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

// isAboutWholeRuns reports whether the nodes of a deed count runs, and not jobs.
func isAboutWholeRuns(d *heddlev1.Deed) bool {
	return d.GetType() == "submission" || d.GetType() == "read" || d.GetAction() == "delete"
}

// withTimesAndAddress adds to a note how often the call was made, and from where.
func withTimesAndAddress(note string, d *heddlev1.Deed) string {
	if d.GetTimes() > 1 {
		note += " " + howMany(d.GetTimes(), "time")
	}
	if d.GetAddress() != "" {
		note += " from " + d.GetAddress()
	}
	return strings.TrimSpace(note)
}
