package main

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// This file keeps "heddle retry" compatible with release 0.7.0. Its engines can neither find nor omit the emails that
// may have been delivered, so the command searches for them itself.

// hasOlderEngine reports whether an engine lacks the recommended repair, and the other retry options of ability.Order.
func hasOlderEngine(ctx context.Context, e *dial.Engine) (bool, error) {
	res, err := e.Cluster.Status(ctx, connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{Here: true}))
	if err != nil {
		return false, err
	}
	return ability.CheckMembers(res.Msg.GetMembers(), ability.Order, "the recommended repair") != nil, nil
}

// stopScriptAtMailsInDoubt requires --yes without a terminal, but only for the emails at which release 0.7.0 stopped.
// The engine also finds emails outside the selection, such as downstream ones. Scripts only get a warning for those.
func (r *retryChange) stopScriptAtMailsInDoubt(ctx context.Context, pl *changePlan) error {
	if r.p.canAsk || r.yes || r.dryRun || r.fromCall != "" {
		return nil
	}
	inDoubt, err := r.findMailsInDoubt(ctx, pl)
	pl.needsConfirmation = pl.needsConfirmation || len(inDoubt) > 0
	return err
}

// reviewOnOlderEngine warns about the order of jobs.
// It requires confirmation for the emails in doubt or, with --skip-delivered, omits them.
func (r *retryChange) reviewOnOlderEngine(ctx context.Context, pl *changePlan) error {
	if r.fromCall != "" {
		return nil
	}
	hasSeveralJobs := pl.usesOperations || len(pl.named) > 1 || slices.ContainsFunc(pl.named, snapshot.hasMembers)
	if hasSeveralJobs && !r.downstream {
		r.p.say("warning: until all engines are upgraded, retried jobs do not wait for each other, and a failed alert or refund runs again at once; " +
			"if these jobs depend on each other, finish the upgrade first, or retry one stage at a time")
	}
	inDoubt, err := r.findMailsInDoubt(ctx, pl)
	if err != nil || len(inDoubt) == 0 {
		return err
	}
	emails := when.Number(int64(len(inDoubt))) + " of these emails " + errcode.MayHaveBeenDelivered + " already"
	if !r.skipDelivered {
		pl.needsConfirmation, pl.warnings = true, []string{emails + ", and would then arrive twice", "  to skip them, add --skip-delivered"}
		ids := slices.Sorted(maps.Keys(inDoubt))
		named := mapped(ids[:min(len(ids), maxNamedInDoubt)], r.p.shortID)
		pl.warnings = append(pl.warnings, "  they include: "+strings.Join(named, ", "))
		return nil
	}
	if !pl.usesOperations && slices.ContainsFunc(pl.named, isCancelledGroup) {
		pl.warnings = []string{emails + "; they are not retried, and count as cancelled"}
		return r.exceptJobs(ctx, pl, inDoubt)
	}
	var others []string
	for _, sel := range pl.selections {
		if err := r.eachJob(ctx, sel.GetFilter(), mailsInDoubt, func(j *heddlev1.Job) error {
			if !inDoubt[j.GetId()] {
				others = append(others, j.GetId())
			}
			return nil
		}); err != nil {
			return err
		}
	}
	pl.usesOperations = true
	pl.selections = nil
	pl.warnings = []string{emails + "; they are not retried"}
	for ids := range slices.Chunk(others, maxIDsPerOperation) {
		pl.selections = append(pl.selections, &heddlev1.Selection{Ids: ids})
	}
	return nil
}

// exceptJobs notes which jobs the retry of a batch or workflow must not run again.
func (r *retryChange) exceptJobs(ctx context.Context, pl *changePlan, jobs map[string]bool) error {
	if len(pl.named) > 1 {
		return usageErrorf("with --skip-delivered, retry a cancelled workflow or batch in a separate command")
	}
	for id := range jobs {
		n, err := findNode(ctx, r.e, id)
		if err != nil {
			return err
		}
		r.except = append(r.except, n.number)
	}
	return nil
}

// isInDoubt reports whether a job's email may have been delivered. That holds for the smtp jobs that the delivery report
// lists as in doubt, and for jobs of any kind whose error says so.
func (r *retryChange) isInDoubt(ctx context.Context, j *heddlev1.Job) (bool, error) {
	if doubt := errtext.MayHaveBeenDelivered(j); doubt || j.GetKind() != "smtp" {
		return doubt, nil
	}
	return account.InDoubt(ctx, r.e.Jobs, j)
}

// findMailsInDoubt returns the IDs of the selected emails that may have been delivered.
func (r *retryChange) findMailsInDoubt(ctx context.Context, pl *changePlan) (map[string]bool, error) {
	found := map[string]bool{}
	noteIfInDoubt := func(j *heddlev1.Job) error {
		if found[j.GetId()] {
			return nil
		}
		doubt, err := r.isInDoubt(ctx, j)
		if doubt {
			found[j.GetId()] = true
		}
		return err
	}
	for _, sel := range pl.selections {
		withDoubtInError := proto.CloneOf(sel.GetFilter())
		emails := proto.CloneOf(sel.GetFilter())
		withDoubtInError.Error = new(withDoubtInError.GetError() + " " + errcode.MayHaveBeenDelivered) // the engine finds these words in any order
		emails.Kind = cmp.Or(emails.Kind, new("smtp"))
		err := r.eachJob(ctx, withDoubtInError, mailsInDoubt, noteIfInDoubt)
		if err == nil && emails.GetKind() == "smtp" {
			err = r.eachJob(ctx, emails, mailsInDoubt, noteIfInDoubt)
		}
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// maxNamedInDoubt is how many emails in doubt a warning names.
const maxNamedInDoubt = 5

// mailsInDoubt names what findMailsInDoubt looks for.
const mailsInDoubt = "emails that " + errcode.MayHaveBeenDelivered
