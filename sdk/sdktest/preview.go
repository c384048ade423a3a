package sdktest

import (
	"context"
	"fmt"
	"os"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow/openflows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
)

// Preview reports how the currently registered functions would affect this engine's unfinished flows, like
// [heddle.Worker.Preview]. It changes nothing, and its findings do not fail the test, so check the report's Err.
func (e *Engine) Preview() *heddle.PreviewReport {
	e.t.Helper()
	return e.preview(e.openFlows())
}

// PreviewFile is like Preview, but checks the flows in a file written by "heddle export --flows". Each flow is
// replayed with the clock set to the time of the export. The test fails immediately if the file cannot be read or has
// no flows.
func (e *Engine) PreviewFile(name string) *heddle.PreviewReport {
	e.t.Helper()
	file, err := os.ReadFile(name)
	if err != nil {
		e.t.Fatalf("sdktest: %v", err)
	}
	flows, err := openflows.Parse(file)
	if err != nil {
		e.t.Fatalf("sdktest: %s: %v", name, err)
	}
	return e.preview(flows)
}

// preview lets a real worker preview flows, which it gets as one page.
func (e *Engine) preview(flows []*heddlev1.OpenFlow) *heddle.PreviewReport {
	e.t.Helper()
	export := func(context.Context, *connect.Request[heddlev1.FlowServiceExportRequest]) (*connect.Response[heddlev1.FlowServiceExportResponse], error) {
		return connect.NewResponse(&heddlev1.FlowServiceExportResponse{Flows: flows}), nil
	}
	handler := connect.NewUnaryHandler(heddlev1connect.FlowServiceExportProcedure, export, connect.WithCompression("gzip", nil, nil))
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://sdktest"}, HTTPClient: inMemory{handler}, RetryFor: -1, Logger: e.log, Codecs: e.clientCodecs()})
	if err != nil {
		e.t.Fatalf("sdktest: %v", err)
	}
	defer client.Close()
	worker := heddle.NewWorker(client, heddle.WorkerConfig{Name: "sdktest"})
	unlock := e.lock()
	for kind, h := range e.handlers {
		worker.Register(kind, h)
	}
	unlock()
	report, err := worker.Preview(e.t.Context(), heddle.JobFilter{})
	if err != nil {
		e.t.Fatalf("sdktest: %v", err)
	}
	return report
}

// openFlows returns the flows that have not ended, as an engine would export them.
func (e *Engine) openFlows() []*heddlev1.OpenFlow {
	e.t.Helper()
	var flows []*heddlev1.OpenFlow
	var readers []backend
	unlock := e.lock()
	for _, r := range slices.Backward(e.started) {
		for _, n := range slices.Backward(r.sim.Nodes()) {
			if n.Flow && n.State != dag.Ended {
				flows = append(flows, &heddlev1.OpenFlow{Id: fmt.Sprint(r.id, "/", int(n.ID)), Unique: r.unique.GetUnique(), Job: r.lease(n.ID)})
				readers = append(readers, backend{r, n.ID})
			}
		}
	}
	unlock()
	for i, open := range flows {
		open.Path, _ = readers[i].Path(e.t.Context()) // in memory, nothing fails
		open.State = readers[i].peekState()
	}
	return flows
}

// peekState is ReadCalls for a round that is only played. A real one uses up the event that has woken the flow.
func (b backend) peekState() *heddlev1.FlowState {
	defer b.r.e.lock()()
	f := b.r.jobs[b.id].flow
	calls, wokenBy := f.calls, f.wokenBy
	defer func() { f.calls, f.wokenBy = calls, wokenBy }()
	f.calls = make([]*heddlev1.Call, len(calls))
	for i, c := range calls {
		f.calls[i] = proto.CloneOf(c)
	}
	return b.readState()
}
