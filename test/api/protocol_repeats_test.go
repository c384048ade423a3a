package api

import (
	"fmt"
	"reflect"
	"strings"
)

// This file has the parts of TestWorkersThatSpeakJSON in which a worker repeats a write because its response was lost.

// callTwice fails unless the first response contains a text, and the second one is the same.
func (w *jsonWorker) callTwice(want, method, format string, args ...any) {
	w.t.Helper()
	first := w.call("WorkerService/"+method, format, args...)
	second := w.call("WorkerService/"+method, format, args...)
	if !strings.Contains(fmt.Sprint(first), want) || !reflect.DeepEqual(first, second) {
		w.t.Fatalf("%s: got %v and then %v, want %s both times", method, first, second, want)
	}
}

func checkRepeatedWritesOfRound(w *jsonWorker) {
	const (
		write = `{%s, "rounds": [{"lease": {%s}, "round": {"writes": %d, %s}}]}`
		step  = `"calls": [{"name": "pay", "type": "CALL_TYPE_STEP", "outcome": 1, "atUs": 4, "endedUs": 5, "notes": {"readOrder": 1}}]`
		child = `"calls": [{"place": 1, "name": "c", "type": "CALL_TYPE_CHILD", "kind": "c", "atUs": 5}],
			"nodes": [{"place": 1, "graph": {"nodes": [{"name": "c", "job": {"kind": "c"}}]}}]`
	)
	id, lease := w.startFlow("repeating", "{}")
	wantOutdated := func(writes int, round string) {
		w.t.Helper()
		w.expect("outdated", "StoreCalls", write, w.session, lease, writes, round)
	}
	w.callTwice("DONE", "StoreCalls", write, w.session, lease, 0, step)
	wantOutdated(0, strings.Replace(step, `"endedUs": 5`, `"endedUs": 6`, 1))
	wantOutdated(0, strings.Replace(step, `"readOrder": 1`, `"readOrder": 2`, 1))
	wantOutdated(0, `"published": "MQ=="`)
	wantOutdated(0, child)

	w.callTwice("nodes:map[1:2]", "StoreCalls", write, w.session, lease, 1, child)
	wantOutdated(0, step)
	wantOutdated(1, strings.Replace(child, `"atUs": 5`, `"atUs": 6`, 1))
	w.callTwice("map[]", "CancelCalls", `{%s, "lease": {%s}, "nodes": [2]}`, w.session, lease)

	w.call("WorkflowService/Cancel", `{"workflowId": %q, "force": true}`, id)
	wantOutdated(1, child)
}

func checkRepeatedWritesOfJob(w *jsonWorker) {
	id, lease := w.startJob()
	// Together, these steps take nearly all the room that a job has.
	const write = `{%s, "steps": [{"lease": {%s}, "step": {"name": "s%d", "result": %q}}]}`
	result := strings.Repeat("AAAA", 1<<20/3)
	for i := range 16 {
		w.callTwice("DONE", "StoreSteps", write, w.session, lease, i, result)
	}
	w.callTwice("no room", "StoreSteps", write, w.session, lease, 16, result)

	w.callTwice("map[]", "Tell", `{"news": [{"lease": {%s}, "attempt": 1, "chunks": [{"first": 1, "entries": [{"text": "once"}]}]}]}`, lease)
	for range 2 {
		w.gets(`"firstNode":2`, "WorkflowService/Append", `{"workflowId": %q, "key": "k", "lease": {%s, %s}, "graph": {"nodes": [{"job": {"kind": "added"}}]}}`, id, lease, w.session)
	}
	w.report("DONE", lease, endsWell)
	// The engine answers a report as soon as Postgres has it, and releases the lease in the Raft log afterwards. Until
	// then it finds the same end in the tables, and answers DONE. Later it finds no lease. Both tell a worker to forget the job.
	w.report("DONE|STALE", lease, endsWell)
	w.callTwice("map[]", "CloseSession", `{%s, "pollsClosed": %d}`, w.session, w.polls)
}
