package upgrade

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	rpc "github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/uid"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

func errorOf[Req, Res any](t *testing.T, method func(context.Context, *connect.Request[Req]) (*connect.Response[Res], error), m *Req) error {
	_, err := method(t.Context(), connect.NewRequest(m))
	return err
}

func errorAfter[T any](_ T, err error) error { return err }

// A leader of the last release would retry dangerous jobs, and would ignore failure branches.
func TestNoRepairReachesALeaderOfTheLastRelease(t *testing.T) {
	programs, dsn, ids := harness.Release(t, harness.LastRelease), pgtest.DSN(t), []string{"a", "b", "c"}
	r := harness.NewCluster(t, func(c *engine.Config) {
		c.Postgres, c.ClusterSecret, c.SkipMigrate = dsn, "the secret of this cluster", false
	}, ids...)
	urlOf := func(id string) string { return "http://" + r.Configs[id].Listen }
	leaderSeenBy := func(id string) string {
		res, err := rpc.NewClusterServiceClient(http.DefaultClient, urlOf(id)).Status(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{}))
		if err != nil || len(res.Msg.GetMembers()) < len(ids) {
			return ""
		}
		return res.Msg.GetLeader()
	}
	stopOld := map[string]func(){}
	for _, id := range ids {
		stopOld[id] = startOldNode(t, programs, r.Configs[id])
	}
	awaitAllReady(t, r)
	await.Until(t, "a node leads", func() bool { return leaderSeenBy("a") != "" })
	old := leaderSeenBy("a")
	followers := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == old })
	upgraded := followers[0]
	stopOld[upgraded]()
	r.Start(upgraded)
	awaitAllReady(t, r)
	// transfer also undoes an election that a busy machine has caused.
	transfer := func(to string) {
		await.Until(t, to+" leads", func() bool {
			if leaderSeenBy(upgraded) == to {
				return true
			}
			_ = errorOf(t, r.Admin(upgraded).Transfer, &heddlev1.ClusterServiceTransferRequest{To: to}) // it is repeated
			return false
		})
	}
	transfer(old)

	workflows := rpc.NewWorkflowServiceClient(http.DefaultClient, urlOf(upgraded))
	jobs := rpc.NewJobServiceClient(http.DefaultClient, urlOf(upgraded))
	operations := rpc.NewOperationServiceClient(http.DefaultClient, urlOf(upgraded), connect.WithProtoJSON(), connect.WithSendGzip())
	run := r.Dial(upgraded).Put(enginetest.Graph(enginetest.Job("a", "unserved"), enginetest.Job("b", "unserved")))[0]
	inBulk := func(action heddlev1.Action) error {
		selection := &heddlev1.Selection{Ids: []string{run + "/1"}}
		return errorOf(t, operations.Start, &heddlev1.OperationServiceStartRequest{Id: uid.New().String(), Action: action, Selection: selection})
	}
	move := func() error {
		return errorOf(t, operations.Start, &heddlev1.OperationServiceStartRequest{
			Id: uid.New().String(), Action: heddlev1.Action_ACTION_MOVE, Selection: &heddlev1.Selection{All: true}, Move: &heddlev1.Move{Priority: 1},
		})
	}
	wantRefusal := func(what string, err error, text string) {
		t.Helper()
		if connect.CodeOf(err) != connect.CodeFailedPrecondition || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: got %v, want a refusal with %q", what, err, text)
		}
	}
	check(t, errorOf(t, workflows.Pause, &heddlev1.PauseRequest{WorkflowId: run}))
	check(t, inBulk(heddlev1.Action_ACTION_CANCEL))
	check(t, errorOf(t, workflows.Cancel, &heddlev1.CancelRequest{WorkflowId: run}))
	for what, err := range map[string]error{
		"retry":             errorOf(t, workflows.Retry, &heddlev1.RetryRequest{WorkflowId: run}),
		"dismissal":         errorOf(t, workflows.Dismiss, &heddlev1.DismissRequest{WorkflowId: run, Node: 1}),
		"rerun":             errorOf(t, workflows.Rerun, &heddlev1.RerunRequest{WorkflowId: run}),
		"new arguments":     errorOf(t, jobs.RetryWith, &heddlev1.JobServiceRetryWithRequest{Id: run + "/1", ArgsJson: "{}"}),
		"move":              move(),
		"dry run of a move": errorOf(t, operations.Count, &heddlev1.OperationServiceCountRequest{Action: heddlev1.Action_ACTION_MOVE}),
		"bulk retry":        inBulk(heddlev1.Action_ACTION_RETRY),
		"bulk restart":      inBulk(heddlev1.Action_ACTION_RETRY_FROM),
		"bulk give-up":      inBulk(heddlev1.Action_ACTION_GIVE_UP),
		"bulk dismissal":    inBulk(heddlev1.Action_ACTION_DISMISS),
	} {
		wantRefusal(what, err, "finish the upgrade")
	}

	// A new client may also call the old leader directly.
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{urlOf(old)}})
	check(t, err)
	defer client.Close()
	ctx, all := t.Context(), heddle.JobFilter{All: true}
	for what, err := range map[string]error{
		"Skip":      client.Run(run).Skip(ctx, "a", ""),
		"Only":      errorAfter(client.Run(run).Rerun(ctx, "a", heddle.RerunOptions{Only: true})),
		"SkipJobs":  errorAfter(client.SkipJobs(ctx, all)),
		"RerunJobs": errorAfter(client.RerunJobs(ctx, all)),
		"MoveJobs":  errorAfter(client.MoveJobs(ctx, all, heddle.Move{Priority: 1})),
	} {
		if !errors.Is(err, heddle.ErrRefused) || !strings.Contains(err.Error(), "finish the upgrade") {
			t.Errorf("%s: got %v, want a refusal because of the old engine", what, err)
		}
	}

	// An exclusion is urgent, so it works although the leader does not know the method.
	email := r.Dial(upgraded).Put(enginetest.Lone("smtp", `{"to": "bob@example.com"}`, nil))[0]
	check(t, errorOf(t, workflows.Exclude, &heddlev1.ExcludeRequest{WorkflowId: email, Recipient: "bob@example.com"}))
	check(t, errorOf(t, workflows.DeliveryReport, &heddlev1.DeliveryReportRequest{WorkflowId: email}))
	if job := r.Dial(upgraded).JobOf(email, 1); !job.GetLeftOut() {
		t.Errorf("the email was not excluded: %v", job)
	}

	// An old node could still take over, and continue a stored operation.
	transfer(upgraded)
	wantRefusal("move beside old nodes", move(), "upgrade it")
	wantRefusal("bulk retry beside old nodes", inBulk(heddlev1.Action_ACTION_RETRY), "upgrade it")
	check(t, errorOf(t, workflows.Retry, &heddlev1.RetryRequest{WorkflowId: run}))
	for _, id := range []string{followers[1], old} {
		stopOld[id]()
		r.Start(id)
		awaitAllReady(t, r)
	}
	await.NoError(t, "a bulk retry is accepted", func() error { return inBulk(heddlev1.Action_ACTION_RETRY) })
	await.NoError(t, "a move is accepted", move)
}
