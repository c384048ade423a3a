// Package heddle is the Go SDK of Heddle, a workflow engine on PostgreSQL.
//
// A [Kind] ties the name of a type of job to the Go types of its arguments and
// its result. Producers build a [Workflow] from jobs of these kinds, a graph of
// nodes, batches and edges, and submit it with a [Client]. Workers register a
// handler for each kind and run the jobs that the engine hands them.
//
//	var Greet = heddle.NewKind[string, string]("greet")
//
//	run, err := client.Submit(ctx, Greet.Job("world"))
//
//	w := heddle.NewWorker(client, heddle.WorkerConfig{})
//	Greet.Handle(w, func(ctx context.Context, name string) (string, error) {
//		return "hello, " + name, nil
//	})
//	err = w.Run(ctx)
//
// # Graphs
//
// [Group.Add] and [Group.Batch] create nodes. After, AfterAny and AfterAtLeast
// make them wait for other nodes: for their success, or for any set of outcomes
// ([Node.On]). Building a graph needs no error handling: Submit collects all
// mistakes and returns them together, before it sends anything. A handler adds
// to its own graph with [Then] and [AddNow]; other code uses [Run.Append].
//
// A [Batch] ends with its last member, and succeeds if its [Tolerance] covers the
// failures. An open batch ([BatchOptions]) accepts members until [Run.Seal].
// [Node.Cleanup] lets a node run even after a cancel, and [Node.HoldOnFailure] keeps
// what follows a failure waiting for a repair. [Group.AddAll] and [Group.AddSeq] add
// jobs from a sequence, and [Client.SubmitAll] submits many workflows at once.
//
// # Options of jobs
//
// [JobOptions] set a job's queue, priority, tags and headers, a later start, four time
// limits and the [Retry] policy. A unique key makes a job or workflow exist only once
// ([WorkflowOptions], [Conflict]), and [Client.Find] looks it up.
//
// # Handlers
//
// A handler that returns nil has completed its job, whatever happened in the
// meantime. Any error ends the attempt; [NoRetry], [RetryAfter], [Snooze], [Skip] and
// [CancelSelf] say what happens next. Jobs run at least once: see
// [Kind.Handle]. To read what other jobs returned, use [Kind.Result] and
// [Kind.AllResults]. [Kind.HandleMany] processes several jobs in one call.
//
// [Step] stores the result of a part of a handler, so that the next attempt does not
// repeat that part. [Progress] and [Logger] show how far a job has come, and [JobInfo]
// describes the running job.
//
// # Workers
//
// [WorkerConfig] sets a worker's queues and slots, how it stops, and a hook for
// failures. Middleware wraps handlers ([HandlerFunc]) and submissions ([SubmitFunc]).
// A [Propagator] carries values such as a trace from the submitter to the handler.
//
// # Schedules
//
// A [Schedule] starts a job or a workflow by a cron expression, in any time zone.
// [Client.PutSchedule] stores one, and [Client.ApplySchedules] all those of a program.
// [Overlap] and [Missed] decide about runs that overlap and times that were missed.
// [Client.TriggerSchedule] and [Client.Backfill] start runs on demand, and [Client.StopBackfill]
// stops the latter. [FireTime] tells a handler which time its run stands for.
//
// # Limits and fairness
//
// A [Limit] says how many jobs that use something may run at once, or how fast they may
// start, over all workers. [Client.PutLimit] sets it. Within a queue, keys and tenants
// share the workers by weight. [Throttled] and [Client.CloseResource] hold back the jobs
// of a provider that turns requests away, and [Client.PauseQueue] those of a queue.
//
// # Waiting
//
// A node can wait without a worker: for a time ([Group.Sleep], [Group.SleepUntil]), for
// a [Signal] from another program, or for a person's [Approval]. People decide on the
// admin page or through a [Run.ApprovalLink]; programs call [Run.Approve] or
// [Run.Reject].
//
// # Flows
//
// A [FlowKind] is a workflow that is written as one function, which can loop, decide and
// wait without holding a worker. The function runs again from its first line each time it
// wakes, so everything that changes the world or reads it belongs in a call: [Kind.Run],
// [Kind.Start], [Kind.Map] and [Flow.Batch] for jobs, [RunStep] for work in the same worker,
// and [Flow.Sleep], [Flow.First], [Signal.Receive] and [Approval.Ask] to wait. [Flow.Undo]
// takes work back after a failure or a cancel, and [FlowKind.Again] begins anew.
//
// Other code talks to a flow with [Signal.Post] and [Signal.PostOrStart], and reads its
// state with [Run.Published].
//
// # Changing your code
//
// During a deploy, old and new workers take turns. With [Kind.Versioned], [FlowKind.Versioned]
// and [Signal.Versioned], a worker leaves work alone that has a field or a change which its
// code does not know. Wrap each change of a flow in [Flow.Since], and run [Worker.Preview]
// before you deploy or roll back.
//
// # Following and repairing runs
//
// Submit returns a [Run], and [Client.Run] and [Client.List] find earlier ones.
// [Run.Wait], [Run.Watch] and [Run.Get] follow a run; [Kind.ResultOf] and
// [Kind.AllResultsOf] read its results. [Kind.Call] submits one job and waits for its
// result. [Run.Progress] and [Run.Logs] return what handlers have reported, and
// [Run.ReadToken] lets a web page show the progress.
//
// [Run.Failures] lists what has failed, and [Run.Explain] says why a job is waiting.
// [Run.Retry], [Run.Dismiss] and [Run.GiveUp] deal with failures. [Run.Pause],
// [Run.Resume], [Run.Cancel] and [Run.Delete] control the run.
//
// [Client.Jobs] lists the jobs of all runs that match a [JobFilter], and [Client.RetryJobs]
// and [Client.CancelJobs] change them.
//
// # Several engines
//
// Every engine in a cluster accepts every call. When one does not answer, a
// client moves on to the next address and retries what is safe to retry. A
// worker learns about the other engines from the one it was given, connects to
// the leader, and follows the leadership when it moves. Its jobs keep running
// meanwhile, and no attempt is counted. [ClientConfig] has the addresses, the token
// and the TLS settings.
//
// # Elsewhere
//
// Package sdktest runs graphs, flows and handlers in unit tests, without an engine.
// Packages sdkpgx and sdksql submit work, and finish jobs, inside your own transaction
// of pgx or database/sql. Package sdkotel records traces and metrics with OpenTelemetry.
// Package table reads CSV files, JSON Lines and Excel workbooks.
//
// # Concurrency
//
// Everything here is safe for concurrent use unless it says otherwise; a
// Workflow, its batches and its nodes belong to one goroutine until they have
// been submitted.
package heddle
