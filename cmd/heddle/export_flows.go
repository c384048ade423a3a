package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/flow/openflows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// errLimitReached ends an export at its limit.
var errLimitReached = errors.New("the limit is reached")

// exportFlows prints the open flows that match search words. A limit of 0 is none.
func (p *program) exportFlows(ctx context.Context, words []string, limit int) error {
	e, err := p.openEngine()
	if err != nil {
		return err
	}
	filter, err := p.readFilter(ctx, e, words, nil) // the engine adds the flow prefix
	if err != nil {
		return err
	}
	export := func(req *heddlev1.FlowServiceExportRequest) (*heddlev1.FlowServiceExportResponse, error) {
		res, err := e.Flows.Export(ctx, connect.NewRequest(req))
		if err != nil {
			return nil, err
		}
		return res.Msg, nil
	}
	out := bufio.NewWriterSize(p.out, exportBufferBytes)
	count := 0
	err = openflows.Each(export, filter, func(open *heddlev1.OpenFlow) error {
		if count == limit && limit > 0 {
			return errLimitReached
		}
		line, err := openflows.Line(open)
		if err != nil {
			return err
		}
		count++
		_, err = out.Write(line)
		return err
	})
	if errors.Is(err, errLimitReached) {
		p.say(fmt.Sprintf("only the first %s flows were exported; raise --limit to get more", english.Number(count)))
		err = nil
	}
	if err == nil && count == 0 {
		return errors.New(`no open flow matches; "heddle list --by kind" lists the kinds`)
	}
	return errors.Join(err, out.Flush())
}
