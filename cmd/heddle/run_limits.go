package main

import (
	"bufio"
	"context"
	"errors"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/limittext"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// missingLimits returns those of a file's limits that the engine lacks, and all that it has. Other workflows share
// them, so one that differs is an error.
func (p *program) missingLimits(ctx context.Context, e *dial.Engine, wanted []*heddlev1.Limit) (missing, existing []*heddlev1.Limit, err error) {
	res, err := e.Limits.List(ctx, connect.NewRequest(&heddlev1.LimitServiceListRequest{}))
	switch {
	case isDenied(err) && len(wanted) == 0:
		return nil, nil, nil
	case isDenied(err):
		p.sayf(`this token cannot check the file's rate and concurrency limits; ask an operator to create them with "heddle limit set", and remove "limits" from the file`)
		return nil, nil, err
	case err != nil:
		return nil, nil, err
	}
	existing = res.Msg.GetLimits()
	for _, l := range wanted {
		i := slices.IndexFunc(existing, func(current *heddlev1.Limit) bool { return current.GetMatch() == l.GetMatch() })
		if i < 0 {
			missing = append(missing, l)
		} else if !proto.Equal(existing[i], l) {
			err = errors.Join(err, limittext.Differs(existing[i], l, p.commandLine(limittext.Command(existing[i], l))))
		}
	}
	return missing, existing, err
}

// offerLimitChanges lets somebody at a terminal change the engine's limits to those of the file. A limit that still differs
// afterwards stops the run.
func (r *fileRun) offerLimitChanges(ctx context.Context, wanted []*heddlev1.Limit) error {
	if !r.canAsk || len(wanted) == 0 {
		return nil
	}
	res, err := r.e.Limits.List(ctx, connect.NewRequest(&heddlev1.LimitServiceListRequest{}))
	if isDenied(err) {
		return nil // The check of the limits follows, and names the way out.
	}
	if err != nil {
		return err
	}
	r.in = bufio.NewReader(r.in) // Later questions get what is typed ahead.
	for _, current := range res.Msg.GetLimits() {
		i := slices.IndexFunc(wanted, func(l *heddlev1.Limit) bool { return l.GetMatch() == current.GetMatch() })
		if i < 0 || proto.Equal(current, wanted[i]) {
			continue
		}
		l := wanted[i]
		refusal := r.confirm(false, "%sThe limit %s is %s in the engine, and other workflows may share it. Change it to %s, as in the file?",
			r.enginePrefix(), l.GetMatch(), limittext.Whole(current), limittext.Whole(l))
		if refusal != nil {
			return ctx.Err()
		}
		if _, err := r.e.Limits.Put(ctx, connect.NewRequest(&heddlev1.LimitServicePutRequest{Limit: l})); err != nil {
			return err
		}
		r.sayf("%schanged the limit %s: %s", r.enginePrefix(), l.GetMatch(), limittext.Whole(l))
	}
	return nil
}

func (p *program) createLimits(ctx context.Context, e *dial.Engine, wanted []*heddlev1.Limit) error {
	missing, _, err := p.missingLimits(ctx, e, wanted)
	if err != nil {
		return err
	}
	for _, l := range missing {
		_, err := e.Limits.Put(ctx, connect.NewRequest(&heddlev1.LimitServicePutRequest{Limit: l}))
		if isDenied(err) {
			p.sayf("the file needs the limit %s; an operator with an unrestricted token can create it: %s", l.GetMatch(), p.commandLine(limittext.Command(&heddlev1.Limit{}, l)))
		}
		if err != nil {
			return err
		}
		p.sayf("%screated the limit %s: %s", p.enginePrefix(), l.GetMatch(), limittext.Whole(l))
	}
	return nil
}
