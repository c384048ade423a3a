package sdk

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/access"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
)

// openForTokens starts an engine, and returns a place for each token, and its secret, by the token's name.
func openForTokens(t *testing.T, tokens ...access.Token) (places map[string]*place, secrets map[string]string) {
	places, secrets = map[string]*place{}, map[string]string{}
	var text strings.Builder
	for _, token := range tokens {
		secret, line, err := token.Issue()
		if err != nil {
			t.Fatal(err)
		}
		secrets[token.Name] = secret
		fmt.Fprintln(&text, line)
	}
	file := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	p := openWith(t, func(c *engine.Config) { c.Tokens = file })
	for name, secret := range secrets {
		client := must(heddle.NewClient(heddle.ClientConfig{Addrs: []string{p.addr}, Token: secret, Logger: p.log.logger()}))
		t.Cleanup(client.Close)
		places[name] = &place{t: t, ctx: p.ctx, addr: p.addr, c: client}
	}
	return places, secrets
}

func TestRunWaitsKeepToTheReachOfSubmitters(t *testing.T) {
	t.Parallel()
	as, secrets := openForTokens(t, access.Token{Name: "ops", Role: access.Operator}, access.Token{Name: "shop", Role: access.Submitter},
		access.Token{Name: "team", Role: access.Operator, Scope: must(access.NewScope([]string{"team"}, ""))})
	ops, shop, team := as["ops"], as["shop"], as["team"]
	foreign := ops.submit(workflowOfJobs(heddle.WorkflowOptions{Unique: "foreign"}))
	for name, way := range map[string]struct {
		by     *place
		submit func(wait heddle.Job) *heddle.Run
	}{
		"submit": {shop, shop.submitWait},
		"stream": {shop, func(wait heddle.Job) *heddle.Run {
			large := heddle.NewKind[string, heddle.None]("large").Job(strings.Repeat("x", 700_000))
			return shop.submit(workflowOfJobs(heddle.WorkflowOptions{}, large, large, wait))
		}},
		"through the inbox, after its key": {shop, func(wait heddle.Job) *heddle.Run {
			keyed := heddle.WorkflowOptions{Unique: "turns", OnConflict: heddle.ConflictRunAgain}
			defer shop.openGate(shop.submit(gatedWorkflow(keyed)))
			return shop.submit(workflowOfJobs(keyed, wait))
		}},
		"append": {team, func(wait heddle.Job) *heddle.Run {
			run := team.submitGated()
			team.ok(run.Append(team.ctx, "", func(g *heddle.Group) { g.Add(wait) }))
			return run
		}},
	} {
		t.Log(name)
		own := way.by.submit(workflowOfJobs(heddle.WorkflowOptions{Unique: name}))
		way.by.waitEnds(way.submit(heddle.Ended(own.ID(), asOther)), heddle.Succeeded, "")
		way.by.waitEnds(way.submit(heddle.EndedKey(name, asOther)), heddle.Succeeded, "")
		way.by.waitEnds(way.submit(heddle.Ended(foreign.ID(), asOther)), heddle.Failed, "not allowed to access")
		way.by.waitEnds(way.submit(heddle.EndedKey("foreign", asOther)), heddle.Failed, `may not wait for the run with the unique key "foreign"`)
	}

	early := shop.submitWait(heddle.EndedKey("later", asOther))
	ops.submit(gatedWorkflow(heddle.WorkflowOptions{Unique: "later"}))
	shop.waitEnds(early, heddle.Failed, "not allowed to access")
	getWait := connect.NewRequest(&heddlev1.JobServiceGetRequest{Id: early.ID() + "/1"})
	getWait.Header().Set("Authorization", "Bearer "+secrets["ops"])
	denied := must(heddlev1connect.NewJobServiceClient(http.DefaultClient, ops.addr).Get(ops.ctx, getWait)).Msg.GetJob()
	if !slices.Contains(denied.GetErrorCodes(), "heddle.denied") {
		t.Errorf("the denied wait lacks the error code heddle.denied: %v", denied)
	}

	nightly := heddle.Schedule{Name: "nightly", Cron: "0 0 29 2 *", Work: workflowOfJobs(heddle.WorkflowOptions{}, heddle.EndedKey("foreign", asOther))}
	team.refuses(heddle.ErrDenied, team.c.PutSchedule(team.ctx, nightly))
	ops.ok(ops.c.PutSchedule(ops.ctx, nightly))
	ops.waitEnds(must(ops.c.TriggerSchedule(ops.ctx, "nightly")), heddle.Succeeded, "")

	target := shop.submitGated()
	ops.submitWait(heddle.Ended(target.ID()))
	shop.submitWait(heddle.Ended(target.ID()))
	waitersSeenBy := func(name string) int {
		req := connect.NewRequest(&heddlev1.GetRequest{WorkflowId: target.ID(), WithWaiters: true})
		req.Header().Set("Authorization", "Bearer "+secrets[name])
		return len(must(heddlev1connect.NewWorkflowServiceClient(http.DefaultClient, ops.addr).Get(ops.ctx, req)).Msg.GetWaiters())
	}
	ops.until("both waiters to be listed", func() bool { return waitersSeenBy("ops") == 2 })
	if n := waitersSeenBy("shop"); n != 1 {
		t.Errorf("the submitter sees %d waiters, want only its own", n)
	}
}

func TestRunWaitsKeepToTheReachOfWorkers(t *testing.T) {
	t.Parallel()
	as, _ := openForTokens(t, access.Token{Name: "ops", Role: access.Operator},
		access.Token{Name: "plain", Role: access.Worker}, access.Token{Name: "submitting", Role: access.SubmittingWorker},
		access.Token{Name: "scoped", Role: access.SubmittingWorker, Scope: must(access.NewScope([]string{"scoped"}, ""))})
	ops := as["ops"]
	nothing, then, addNow := heddle.NewKind[string, heddle.None]("nothing"), heddle.NewKind[string, heddle.None]("then"), heddle.NewKind[string, heddle.None]("add")
	await, awaitAndStep := heddle.NewFlowKind[string, heddle.None]("await"), heddle.NewFlowKind[string, heddle.None]("step")
	for _, name := range []string{"plain", "submitting", "scoped"} {
		as[name].work(heddle.WorkerConfig{Queues: []string{name}}, func(w *heddle.Worker) {
			nothing.Do(w, func(context.Context, string) error { return nil })
			then.Do(w, func(ctx context.Context, id string) error {
				heddle.Then(ctx).Add(heddle.Ended(id, asOther))
				return nil
			})
			addNow.Do(w, func(ctx context.Context, id string) error {
				return heddle.AddNow(ctx, "wait", func(g *heddle.Group) { g.Add(heddle.Ended(id, asOther)) })
			})
			await.Handle(w, func(f *heddle.Flow, id string) (heddle.None, error) { return nothing.Await(f, id, asOther).Get() })
			awaitAndStep.Handle(w, func(f *heddle.Flow, id string) (heddle.None, error) {
				other := nothing.Await(f, id, asOther)
				if err := try(f, "store the wait", func(context.Context) error { return nil }); err != nil {
					return heddle.None{}, err
				}
				return other.Get()
			})
		})
	}
	inScope, outside := ops.submit(nothing.Job("", heddle.JobOptions{Queue: "scoped"})), ops.submit(nothing.Job("", heddle.JobOptions{Queue: "plain"}))
	ops.ends(inScope, heddle.Succeeded)
	for _, job := range []func(string, ...heddle.JobOptions) heddle.Job{then.Job, addNow.Job, await.Job, awaitAndStep.Job} {
		ops.ends(ops.submit(job(outside.ID(), heddle.JobOptions{Queue: "submitting"})), heddle.Succeeded)
		ops.ends(ops.submit(job(inScope.ID(), heddle.JobOptions{Queue: "scoped"})), heddle.Succeeded)
		denied := ops.submit(job(outside.ID(), heddle.JobOptions{Queue: "scoped"}))
		ops.ends(denied, heddle.Failed)
		ops.waitEnds(denied, heddle.Failed, "scoped is not allowed to access")
		refused := ops.submit(job(outside.ID(), heddle.JobOptions{Queue: "plain"}))
		ops.until("the refusal of "+job("").Kind(), func() bool {
			return strings.Contains(fmt.Sprint(refused.Explain(ops.ctx, "")), "give its token the role worker+submitter")
		})
	}
}
