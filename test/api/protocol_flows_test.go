package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/test/enginetest"
)

// This file has the parts of TestWorkersThatSpeakJSON that are about flows.

// startFlow submits a flow and takes its first round.
func (w *jsonWorker) startFlow(kind, options string) (id, lease string) {
	w.t.Helper()
	id = enginetest.NewID()
	w.gets(`"created":true`, "WorkflowService/Submit", `{"submissions": [{"id": %q, "flow": {"kind": %q, "options": %s}}]}`, id, kind, options)
	return id, w.take("flow:"+kind, 1)[0]
}

func checkPrintedRound(w *jsonWorker) {
	const page = "protocol-flows.md"
	_, lease := w.startFlow("printed", "{}")
	w.playExample(`"maxBody"`, page, "ReadCalls", lease)
	w.playExample(`\[\{"status":"REPORT_STATUS_DONE"\}`, page, "StoreCalls", lease)
	w.playExample("DONE", page, "Report", lease)
	w.report("DONE", w.take("ship", 1)[0], endsWell+`, "resultJson": "7"`)
	w.playExample(`"price".*"NDI=".*"ship".*"Nw=="`, page, "ReadCalls", w.take("flow:printed", 1)[0])
}

func checkWaitForAnyCall(w *jsonWorker) {
	var calls, graphs, places, nodes []string
	for i := range 150 {
		calls = append(calls, fmt.Sprintf(`{"place": %d, "name": "c%[1]d", "type": "CALL_TYPE_CHILD", "kind": "c%[1]d"}`, i))
		graphs = append(graphs, fmt.Sprintf(`{"place": %d, "graph": {"nodes": [{"name": "c%[1]d", "job": {"kind": "c%[1]d"}}]}}`, i))
		places = append(places, fmt.Sprint(i))
		nodes = append(nodes, fmt.Sprint(i+2))
	}
	join := func(items []string) string { return strings.Join(items, ",") }
	const parks = `"ending": "ENDING_PARKED", "round": `
	id, lease := w.startFlow("many", "{}")
	first := fmt.Sprintf(parks+`{"calls": [%s], "nodes": [%s], "awaited": {"places": [%s]`, join(calls), join(graphs), join(places))
	w.report("set any_call", lease, first+"}}")
	w.report("no call is listed", lease, parks+`{"awaited": {"anyCall": true}}`)
	w.report("DONE", lease, first+`, "anyCall": true}}`)
	w.gets("WAITING_FOR_JOB", "JobService/Get", `{"id": "%s/1"}`, id)
	w.report("DONE", w.take("c149", 1)[0], endsWell)

	// A child that ends during the round wakes the flow too.
	lease = w.take("flow:many", 1)[0]
	w.report("DONE", w.take("c148", 1)[0], endsWell)
	w.report("DONE", lease, fmt.Sprintf(parks+`{"writes": 1, "awaited": {"anyCall": true, "nodes": [%s]}}`, join(nodes[:149])))

	// So does one that is not listed.
	w.report("DONE", w.take("flow:many", 1)[0], parks+`{"writes": 2, "awaited": {"anyCall": true, "nodes": [2]}}`)
	w.gets("WAITING_FOR_JOB", "JobService/Get", `{"id": "%s/1"}`, id)
	w.report("DONE", w.take("c147", 1)[0], endsWell)
	w.take("flow:many", 1)
}

func checkDelayOfFailedStep(w *jsonWorker) {
	for fields, want := range map[string]time.Duration{`"stepTries": 3`: 4 * time.Hour, `"stepTries": 3, "after": "7200s"`: 2 * time.Hour} {
		id, lease := w.startFlow("failing", `{"retry": {"backoff": "BACKOFF_EXPONENTIAL", "initial": "3600s", "jitter": 0}}`)
		w.report("DONE", lease, fields+`, "ending": "ENDING_FAILED", "round": {"calls": [{"name": "pay", "type": "CALL_TYPE_STEP", "tries": 3, "error": "down"}]}`)
		if got := time.Until(w.client.JobOf(id, 1).GetRunAt().AsTime()).Round(time.Hour); got != want {
			w.t.Errorf("with %s, the flow waits for %v, want %v", fields, got, want)
		}
	}
}

func checkReadOrder(w *jsonWorker) {
	_, lease := w.startFlow("race", "{}")
	const write = `{%s, "rounds": [{"lease": {%s}, "round": {"writes": %d, "calls": [
		{"place": 0, "name": "a", "type": "CALL_TYPE_STEP", "outcome": "OUTCOME_SUCCEEDED", "notes": {"readOrder": %d}},
		{"place": 1, "name": "b", "type": "CALL_TYPE_STEP", "outcome": "OUTCOME_FAILED", "notes": {"readOrder": %d}}]}}]}`
	const read = `{%s, "lease": {%s}}`
	w.expect("already used by the call", "StoreCalls", write, w.session, lease, 0, 1, 1)
	w.expect("is negative", "StoreCalls", write, w.session, lease, 0, -1, 1)
	w.expect("DONE", "StoreCalls", write, w.session, lease, 0, 2, 1)
	w.expect(`"readOrder":2.*"readOrder":1`, "ReadCalls", read, w.session, lease)
	w.expect("DONE", "StoreCalls", write, w.session, lease, 1, 0, 0)
	w.expect(`"readOrder":2.*"name":"b",("notes":\{\},)?"outcome"`, "ReadCalls", read, w.session, lease)
}
