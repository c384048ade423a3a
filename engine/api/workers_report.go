package api

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Report makes ends of attempts durable. A report at fault does not keep the
// others from it.
func (s *workerService) Report(ctx context.Context, req *connect.Request[heddlev1.ReportRequest]) (*connect.Response[heddlev1.ReportResponse], error) {
	m := req.Msg
	if err := checkSession(m.GetSession()); err != nil {
		return nil, err
	}
	reports := m.GetReports()
	if len(reports) > maxItemsPerCall {
		return nil, wire.Invalid("reports", "%d reports are over the limit of %d", len(reports), maxItemsPerCall)
	}
	sound := make([]model.Report, 0, len(reports))
	var faults map[int]error // of those that cannot be taken, by their place
	existing := &parentResolver{reader: s.reader}
	find := func(id uid.Workflow, path string) (dag.ID, error) { return existing.resolve(ctx, id, path) }
	for i, r := range reports {
		report, err := s.limits.ReportWithPaths(r, find)
		if existing.readErr != nil { // the report is not at fault
			return nil, existing.readErr
		}
		if err == nil {
			sound = append(sound, report)
			continue
		}
		if faults == nil {
			faults = make(map[int]error)
		}
		faults[i] = wire.Within(fmt.Sprintf("reports[%d]", i), err)
	}
	var ends []model.Reported
	if s.ownership.isForeignSession(ctx, m.GetSession()) {
		ends = slices.Repeat([]model.Reported{{Verdict: model.Stale}}, len(sound))
	} else if len(sound) > 0 {
		ends = s.completer.Report(ctx, m.GetSession(), sound)
	}
	answer := &heddlev1.ReportResponse{Statuses: make([]heddlev1.ReportStatus, len(reports))}
	answer.Epoch, _ = s.scheduler.Leader()
	next := 0
	for i := range reports {
		end := model.Reported{Verdict: model.Invalid}
		if fault := faults[i]; fault != nil {
			end.Reason = fault.Error()
		} else {
			end = ends[next]
			next++
		}
		answer.Statuses[i] = reportStatuses[end.Verdict]
		if end.Reason != "" {
			answer.Reasons = append(answer.Reasons, &heddlev1.ReportReason{Report: int32(i), Text: end.Reason})
		}
	}
	return connect.NewResponse(answer), nil
}

// reportStatuses are what has become of reports, as the API says it.
var reportStatuses = [...]heddlev1.ReportStatus{
	model.Written: heddlev1.ReportStatus_REPORT_STATUS_DONE,
	model.Stale:   heddlev1.ReportStatus_REPORT_STATUS_STALE,
	model.Resend:  heddlev1.ReportStatus_REPORT_STATUS_RETRY,
	model.Invalid: heddlev1.ReportStatus_REPORT_STATUS_INVALID,
}

// parentResolver finds the nodes that the graphs of one call wait for, each once.
type parentResolver struct {
	reader  Reader
	cache   map[parentKey]dag.ID
	readErr error // of a read that may succeed later
}

type parentKey struct {
	id   uid.Workflow
	path string
}

func (p *parentResolver) resolve(ctx context.Context, id uid.Workflow, path string) (dag.ID, error) {
	if node, known := p.cache[parentKey{id, path}]; known {
		return node, nil
	}
	node, _, err := p.reader.Resolve(ctx, id, dag.Root, path)
	switch {
	case errors.Is(err, model.ErrNotFound), errors.Is(err, model.ErrInvalid):
		return 0, wire.Invalid("path", "%q is not the path of a node of the workflow; paths start at the workflow, such as \"emails/render\"", path)
	case err != nil:
		p.readErr = err
		return 0, err
	case p.cache == nil:
		p.cache = map[parentKey]dag.ID{}
	}
	p.cache[parentKey{id, path}] = node
	return node, nil
}
