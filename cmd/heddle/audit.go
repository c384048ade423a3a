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
	"github.com/heddle-io/heddle/internal/text/english"
)

func (p *program) auditCommand() *cobra.Command {
	var maxRows int32
	var filter auditFilter
	cmd := p.withEngine(&cobra.Command{
		Use:   "audit",
		Short: "show the audit log, newest first",
		Long: `Lists the audit log. By default, it shows the changes that people and programs made. Use --type to
see submissions, payload reads, refused requests or logins. With --by, --action or --run, entries of
all types are searched.`,
		Example: `heddle audit -n 10
heddle audit --type refusal --since 1h
heddle audit --action cancel
heddle audit --by ada --type read`,
		Annotations: allowsCSV,
		Args:        namedArgs(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		req, err := filter.request(ctx, e, p.now)
		if err != nil {
			return err
		}
		none := "the audit log has no manual changes"
		if filter.isSet() {
			none = "no audit log entry matches"
		}
		all, nextPageToken, err := readPages(maxRows, func(size int32, token string) ([]*heddlev1.Deed, string, error) {
			req.PageSize = size
			req.PageToken = token
			res, err := e.Audit.List(ctx, connect.NewRequest(req))
			if err != nil {
				return nil, "", err
			}
			return res.Msg.GetDeeds(), res.Msg.GetNextPageToken(), nil
		})
		if err != nil {
			return err
		}
		defer p.sayIfMoreRows(len(all), nextPageToken)
		return listing[*heddlev1.Deed]{
			id: (*heddlev1.Deed).GetId, emptyText: none,
			columns: []output.Column{{Title: "when"}, {Title: "by", Cut: true}, {Title: "action"}, {Title: "on", Cut: true}, {Title: "note", Spare: true}},
			tableRow: func(d *heddlev1.Deed) []string {
				on, note := p.auditSubject(d)
				return []string{p.agoText(d.GetAt()), d.GetAuthor(), d.GetAction(), on, withTimesAndAddress(note, d)}
			},
			csvColumns: "at,by,action,workflow,name,node,nodes,note,unique,type,address,times,runs",
			csvRow: func(d *heddlev1.Deed) []string {
				return []string{
					utcText(d.GetAt()), d.GetAuthor(), d.GetAction(), d.GetWorkflowId(), d.GetWorkflow(), decimal(int64(d.GetNode())), decimal(int64(d.GetNodes())), d.GetNote(), d.GetUnique(),
					d.GetType(), d.GetAddress(), decimal(d.GetTimes()), strings.Join(d.GetRuns(), " "),
				}
			},
		}.print(p, all, &heddlev1.AuditServiceListResponse{Deeds: all, NextPageToken: nextPageToken})
	})
	addRowsFlag(cmd, &maxRows, 50)
	filter.addFlags(cmd)
	return cmd
}

// auditSubject returns the column "on" of an audit entry, and its note unless that is already in that column.
func (p *program) auditSubject(d *heddlev1.Deed) (on, note string) {
	switch {
	case d.GetNodes() == 0:
		return d.GetNote(), ""
	case d.GetNodes() > 1 && isAboutWholeRuns(d):
		return english.Count(d.GetNodes(), "run"), d.GetNote()
	case d.GetNodes() > 1:
		return english.Count(d.GetNodes(), "job") + " of " + cmp.Or(d.GetUnique(), d.GetWorkflow(), d.GetWorkflowId(), "several workflows"), d.GetNote()
	}
	on = p.shortID(d.GetWorkflowId())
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
		note += " " + english.Count(d.GetTimes(), "time")
	}
	if d.GetAddress() != "" {
		note += " from " + d.GetAddress()
	}
	return strings.TrimSpace(note)
}
