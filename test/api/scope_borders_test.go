package api

import (
	"context"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// These parts of TestATeamGetsThroughADay are about what teams share: names, keys, tags, resources and workers.

// as returns the holder of another token.
func (h holder) as(name string) holder { return holder{h.t, h.url, name} }

// lacks fails if a response has one of the secrets.
func (h holder) lacks(response string, secrets ...string) {
	h.t.Helper()
	for _, secret := range secrets {
		if strings.Contains(response, secret) {
			h.t.Errorf("%s sees %s: %s", h.name, secret, response)
		}
	}
}

// startOperation starts an operation with these fields, and returns its id.
func (m *team) startOperation(fields string, args ...any) string {
	m.t.Helper()
	id := enginetest.NewID()
	m.gets(id, "OperationService/Start", `{"id": %q, %s}`, id, fmt.Sprintf(fields, args...))
	return id
}

// awaitOperation waits for the end of an operation, whose record must then have all the texts.
func (m *team) awaitOperation(id string, texts ...string) {
	m.t.Helper()
	m.sees("OperationService/Get", fmt.Sprintf(`{"id": %q}`, id), "finishedAt")
	for _, text := range texts {
		m.gets(text, "OperationService/Get", `{"id": %q}`, id)
	}
}

// Defaults would bring a schedule into the team's scope, if its job names no queue.
func (m *team) cannotCaptureSchedules() {
	unlimited := m.as("legacy")
	put := func(name, work string) {
		unlimited.gets(`"changed":true`, "ScheduleService/Put", `{"schedule": {"name": %q, "cron": %q, "work": {%s}}}`, name, inHalfADay, work)
	}
	put("payroll", `"job": {"kind": "pay"}`)
	put("closing", `"graph": {"nodes": [{"flow": {"kind": "close"}}]}`)
	unlimited.gets("gone", "ScheduleService/Apply", `{"owner": "books", "schedules": [{"name": "gone", "cron": %q, "work": {"job": {"kind": "audit"}}}]}`, inHalfADay)
	unlimited.gets(`"deleted":["gone"]`, "ScheduleService/Apply", `{"owner": "books", "schedules": [{"name": "stays", "cron": %q, "work": {"job": {"kind": "pay"}}}]}`, inHalfADay)
	for _, kind := range []string{"pay", "flow:close", "audit"} {
		m.gets("also used outside", "KindService/Put", `{"defaults": {"kind": %q, "queue": %q}}`, kind, m.team)
	}
	m.gets(isDenied, "ScheduleService/Get", `{"name": "payroll"}`)
	for _, kind := range []string{"pa", "close", "flow:" + m.team + "-unused"} {
		m.gets(`"changed":true`, "KindService/Put", `{"defaults": {"kind": %q, "queue": %q}}`, kind, m.team)
	}
	m.gets(`"deleted":true`, "KindService/Delete", `{"kind": "%s-import"}`, m.team) // its own schedule names the kind
	m.gets(`"changed":true`, "KindService/Put", `{"defaults": {"kind": "%[1]s-import", "queue": %[1]q}}`, m.team)
}

func (m *team) erasesOnlyOwnRecords(other *team) {
	const byTag, byKey = `"action": "ACTION_RETRY", "selection": {"filter": {"tag": "ann"}}`, `"action": "ACTION_RETRY", "selection": {"filter": {"unique": "bob"}}`
	ownByTag, ownByKey := m.startOperation(byTag), m.startOperation(byKey)
	otherByTag, otherByKey := other.startOperation(byTag), other.startOperation(byKey)
	m.awaitOperation(ownByTag, "ann")
	m.awaitOperation(ownByKey, "bob")
	other.awaitOperation(otherByTag)
	other.awaitOperation(otherByKey)

	m.awaitOperation(m.startOperation(`"action": "ACTION_DELETE", "selection": {"wholeFlows": true, "filter": {"tag": "ann"}}`), "(erased)")
	run := m.submits(isCreated, `"unique": "bob", "job": {"kind": "k", "queue": "%s-idle"}`, m.team)
	m.lacks(m.call("WorkflowService/Cancel", `{"workflowId": %q}`, run), `"code"`)
	m.lacks(m.call("WorkflowService/Delete", `{"workflowId": %q, "wholeFlow": true}`, run), `"code"`)
	m.awaitOperation(ownByTag, "(erased)")
	m.awaitOperation(ownByKey, "(erased)")
	other.awaitOperation(otherByTag, `"tag":"ann"`)
	other.awaitOperation(otherByKey, `"unique":"bob"`)

	m.as("legacy").gets("operation", "OperationService/Start", `{"id": %q, "action": "ACTION_DELETE", "selection": {"wholeFlows": true, "filter": {"tag": "ann"}}}`, enginetest.NewID())
	other.sees("OperationService/Get", fmt.Sprintf(`{"id": %q}`, otherByTag), "(erased)")
}

// A schedule of the team has the unique key of another team's run, but another kind.
func (m *team) learnsNoKeysOf(other *team) {
	holding := other.submits(isCreated, `"unique": "contested", "job": {"kind": "%[1]s-mail", "queue": "%[1]s-idle"}`, other.team)
	keyed := other.submits(isCreated, `"unique": "%[1]s-secret", "job": {"kind": "k", "queue": "%[1]s-idle"}`, other.team)
	m.gets(`"changed":true`, "ScheduleService/Put", `{"schedule": {"name": "clash", "cron": "@every 1s", "work": {"unique": "contested", "job": {"kind": "k", "queue": %q}}}}`, m.team)
	m.lacks(m.gets("another run holds", "ScheduleService/Trigger", `{"name": "clash"}`), holding, other.team)
	m.lacks(m.gets(isDenied, "ScheduleService/Trigger", `{"name": "clash", "workflowId": %q}`, keyed), other.team)
	for method, request := range map[string]string{
		"ScheduleService/Runs": `{"name": "clash"}`, "ScheduleService/Get": `{"name": "clash"}`, "ScheduleService/List": `{}`, "LiveService/Look": `{"view": {"overview": true}}`,
	} {
		m.sees(method, request, "another run holds")
		m.lacks(m.call(method, "%s", request), holding, other.team)
	}
	m.as("legacy").gets(holding, "ScheduleService/Runs", `{"name": "clash"}`)
	m.gets("{}", "ScheduleService/Delete", `{"name": "clash"}`)
}

// An unrestricted caller has made a run of the team wait for another team's run.
func (m *team) getsNoAdviceOnRunsOf(other *team) {
	foreign := other.submits(isCreated, `"job": {"kind": "k", "queue": "%s-idle", "options": {"waitTimeout": "1s"}}`, other.team)
	unlimited := &team{holder: m.as("legacy")}
	own := unlimited.submits(isCreated, `"graph": {"nodes": [{"wait": {"ended": {"id": %q}}}, {"job": {"kind": "k", "queue": "%s-idle"}}], "edges": [{"parent": 1, "child": 2, "on": 1}]}`, foreign, m.team)
	request := fmt.Sprintf(`{"workflowId": %q}`, own)
	unlimited.sees("OperationService/Advise", request, foreign)
	m.lacks(m.gets(`"recommended":true`, "OperationService/Advise", "%s", request), foreign)
	other.gets(isDenied, "OperationService/Advise", "%s", request)
	m.lacks(m.call("WorkflowService/Delete", "%s", request), `"code"`)
}

func (m *team) learnsNoCauseOfClosings() {
	unlimited := m.as("legacy")
	unlimited.gets("{}", "LimitService/Close", `{"resource": "bank", "for": "3600s"}`)
	run := m.submits(isCreated, `"graph": {"nodes": [{"job": {"kind": "%[1]s-import", "queue": %[1]q, "argsJson": "0", "uses": ["bank"]}}]}`, m.team)
	for method, request := range map[string]string{
		"JobService/Explain":    fmt.Sprintf(`{"id": "%s/1"}`, run),
		"BatchService/Forecast": fmt.Sprintf(`{"workflowId": %q}`, run),
		"LiveService/Look":      `{"view": {"overview": true}}`,
	} {
		(&team{holder: unlimited}).sees(method, request, "closed by legacy")
		m.sees(method, request, "bank is closed")
		m.lacks(m.call(method, "%s", request), "legacy")
	}
	m.lacks(m.call("WorkflowService/Cancel", `{"workflowId": %q}`, run), `"code"`)
}

// While an operation waits for its trial, one of its ids comes to name a job of another team.
func (m *team) operatesByIDsInScope(other *team, dsn string) {
	m.gets("{}", "QueueService/Pause", `{"queue": %q}`, m.team)
	own, foreign := m.submits(isCreated, `"job": {"kind": "%s-import", "argsJson": "0"}`, m.team), enginetest.NewID()
	m.lacks(m.call("WorkflowService/Cancel", `{"workflowId": %q}`, own), `"code"`)
	id := m.startOperation(`"action": "ACTION_RETRY", "tryFirst": 1, "selection": {"ids": ["%s/1", "%s/1"]}`, own, foreign)
	other.submits(isCreated, `"id": %q, "job": {"kind": "k", "queue": "%s-idle"}`, foreign, other.team)
	other.lacks(other.call("WorkflowService/Cancel", `{"workflowId": %q}`, foreign), `"code"`)
	m.gets("{}", "QueueService/Resume", `{"queue": %q}`, m.team)
	m.awaitOperation(id, `"changed":"1"`, `"passedOver":"1"`, foreign)
	other.gets("CANCELLED", "JobService/Get", `{"id": %q}`, foreign)
}

func (m *team) cancelsTaggedWorkflowsInScope(other *team) {
	const tagged = `"tags": ["carl"], "graph": {"nodes": [{"job": {"kind": "k", "queue": "%s-idle"}}, {"job": {"kind": "k", "queue": "%s-idle"}}]}`
	own, foreign := m.submits(isCreated, tagged, m.team, m.team), other.submits(isCreated, tagged, other.team, other.team)
	unlimited := m.as("legacy")
	shared := unlimited.submits(isCreated, tagged, m.team, other.team)
	for _, filter := range []string{`"tag": "carl", "kind": "k"`, `"tag": "carl"`} {
		m.awaitOperation(m.startOperation(`"action": "ACTION_CANCEL", "selection": {"filter": {%s}}`, filter), `"changed":"2"`)
		m.gets("CANCELLED", "JobService/Get", `{"id": "%s/1"}`, own)
		for _, run := range []string{foreign, shared} {
			unlimited.gets("AVAILABLE", "JobService/Get", `{"id": "%s/1"}`, run)
		}
		own = m.submits(isCreated, tagged, m.team, m.team)
	}
	unlimited.lacks(unlimited.call("WorkflowService/Cancel", `{"workflowId": %q}`, shared), `"code"`)
}

// A wait is in no queue, but a team that could not see it would leave the job behind it undone.
func (m *team) repairsOwnWaits(other *team) {
	continueFailure := func(of *team) (failed, continuation string) {
		defer of.isDown.Store(of.isDown.Swap(true))
		imports := heddle.NewKind[int, int](of.team+"-import", heddle.JobOptions{Queue: of.team, Retry: &heddle.Retry{Attempts: 1}})
		first, err := of.client.Submit(m.t.Context(), imports.Job(0))
		noError(m.t, err)
		failed = first.ID()
		job := heddle.NewKind[int, int]("thank").Job(0, heddle.JobOptions{Queue: of.team + "-idle"})
		run, err := of.client.SubmitAfter(m.t.Context(), job, failed)
		noError(m.t, err)
		of.sees("JobService/Get", fmt.Sprintf(`{"id": "%s/2"}`, run.ID()), "FAILED") // the wait
		return failed, run.ID()
	}
	failed, own := continueFailure(m)
	_, foreign := continueFailure(other)
	for method, request := range map[string]string{
		"JobService/List":       `{"filter": {"kind": "heddle.ended"}}`,
		"StatsService/Failures": `{}`,
	} {
		m.lacks(m.gets(own, method, "%s", request), foreign)
	}
	m.lacks(m.call("WorkflowService/Retry", `{"workflowId": %q}`, failed), `"code"`)
	m.awaitOperation(m.startOperation(`"action": "ACTION_RETRY", "selection": {"filter": {"kind": "heddle.ended"}}`), `"total":"1"`, `"changed":"1"`)
	other.gets("FAILED", "JobService/Get", `{"id": "%s/2"}`, foreign)
	m.sees("JobService/Get", fmt.Sprintf(`{"id": "%s/1"}`, own), "AVAILABLE")
}

func (m *team) operatesByNoPattern() {
	for _, h := range []holder{m.holder, m.as("legacy")} {
		for _, filter := range []string{`"queue": "*"`, `"queue": "` + m.team + `*"`, `"uses": "queue/*"`} {
			h.gets("only list methods accept patterns", "OperationService/Count", `{"action": "ACTION_CANCEL", "selection": {"filter": {%s}}}`, filter)
			h.gets("only list methods accept patterns", "OperationService/Start", `{"id": %q, "action": "ACTION_DELETE", "selection": {"filter": {%s}}}`, enginetest.NewID(), filter)
		}
	}
	// A queue may have a * in its name.
	m.submits(isCreated, `"job": {"kind": "k", "queue": "%s-*"}`, m.team)
	m.awaitOperation(m.startOperation(`"action": "ACTION_CANCEL", "selection": {"filter": {"queue": "%s-*"}}`, m.team), `"total":"1"`, `"changed":"1"`)
}

// runsFlowThatStartsRuns works on a team's flow with the holder's token, and returns the ids of the runs that the flow starts.
func (h holder) runsFlowThatStartsRuns() (runs []string) {
	idle := heddle.JobOptions{Queue: "shop-idle"}
	parent := heddle.NewFlowKind[int, []string]("parent", heddle.JobOptions{Queue: "shop"})
	w := heddle.NewWorker(h.clientOf(h.name), heddle.WorkerConfig{Queues: []string{"shop"}})
	parent.Handle(w, func(f *heddle.Flow, _ int) ([]string, error) {
		child, err := heddle.NewKind[int, int]("child", idle).Detach(f, 0)
		if err != nil {
			return nil, err
		}
		entity := heddle.NewFlowKind[int, int]("entity", idle).Job(0, heddle.JobOptions{Unique: "entity-1"})
		address, err := heddle.NewSignal[int]("s").TellOrStart(f, entity, 0).Get()
		return []string{child, strings.TrimSuffix(address, "/1")}, err
	})
	ctx, stop := context.WithCancel(h.t.Context())
	stopped := make(chan error)
	go func() { stopped <- w.Run(ctx) }()
	defer func() {
		stop()
		<-stopped
	}()
	runs, err := parent.Call(ctx, h.clientOf("shop-web"), 0)
	noError(h.t, err)
	return runs
}
