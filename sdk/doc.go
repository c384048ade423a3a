// Package heddle is the Go SDK for Heddle, a durable workflow engine backed by PostgreSQL.
//
// Your program submits jobs, an engine stores and dispatches them, and your workers run them. To start an engine for
// development, run "heddle dev".
//
// # A batch workflow, step by step
//
// This section imports rows page by page and adds up the results. Most batch workflows need only the names that it uses.
//
// Declare each type of job with [NewKind], giving the types of its arguments and result:
//
//	var (
//		ListPage = heddle.NewKind[string, heddle.None]("list-page")
//		Import   = heddle.NewKind[Row, int]("import")
//		Total    = heddle.NewKind[heddle.None, int]("total")
//	)
//
// Connect with [NewClient], and create a worker with [NewWorker]. Register each handler with [Kind.Handle], or with
// [Kind.Do] if it has no result. A handler that returns an error is retried. It can add jobs to its batch with [Then],
// and read the results of a finished batch with [Kind.AllResults]:
//
//	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://127.0.0.1:7400"}})
//	// ...
//	worker := heddle.NewWorker(client, heddle.WorkerConfig{})
//	Import.Handle(worker, importRow)
//	ListPage.Do(worker, func(ctx context.Context, cursor string) error {
//		rows, next, err := fetchPage(ctx, cursor)
//		if err != nil {
//			return err
//		}
//		for _, row := range rows {
//			heddle.Then(ctx).Add(Import.Job(row))
//		}
//		if next != "" {
//			heddle.Then(ctx).AddFrom(ListPage.Job(next))
//		}
//		return nil
//	})
//	Total.Handle(worker, func(ctx context.Context, _ heddle.None) (total int, _ error) {
//		for row, err := range Import.AllResults(ctx, "rows") {
//			if err != nil {
//				return 0, err
//			}
//			total += row.Value
//		}
//		return total, nil
//	})
//
// [Worker.Run] blocks until its context ends, and then lets the running jobs finish. End that context on SIGTERM, so
// that a deploy does not interrupt and repeat them:
//
//	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
//	defer stop()
//	err = worker.Run(ctx)
//
// In another goroutine or program, describe the work with [NewWorkflow]. [Group.Batch] adds a batch, [Group.AddFrom]
// adds a job that fills a batch, and [Group.Add] adds any other job. With [Node.After], the total waits for the whole
// batch, including the jobs that are added later:
//
//	wf := heddle.NewWorkflow("import")
//	rows := wf.Batch("rows")
//	rows.AddFrom(ListPage.Job(""))
//	wf.Add(Total.Job(heddle.None{}, heddle.JobOptions{Name: "total"})).After(rows)
//
// [Client.Submit] starts a run. [Run.Wait] returns its outcome, and returns an error only if it could not wait.
// [Kind.ResultOf] reads a result:
//
//	run, err := client.Submit(ctx, wf)
//	// ...
//	outcome, err := run.Wait(ctx)
//	// ...
//	if outcome != heddle.Succeeded {
//		return fmt.Errorf("import %s: %v", run.ID(), outcome)
//	}
//	total, err := Total.ResultOf(ctx, run, "total")
//
// The remaining sections are an index of the other features.
//
// # Graphs
//
// A workflow is a directed acyclic graph (DAG) whose nodes are jobs, batches and waits. Create nodes with [Group.Add]
// and [Group.Batch]. After, AfterAny and AfterAtLeast make a node depend on other nodes, called its parents. By
// default, a node waits for its parents to succeed; use [Node.On] to wait for other outcomes. The methods that build a
// graph return no errors. Instead, Submit validates the graph before sending it, and returns all errors together.
//
// A [Batch] groups nodes, called its members. It finishes when all members have finished, and succeeds if the number of
// failures is within its [Tolerance]. An open batch (see [BatchOptions]) accepts new members until you call [Run.Seal].
// [Group.AddAll] and [Group.AddSeq] add jobs from an iterator, and [Client.SubmitAll] submits many workflows at once.
//
// A handler can extend its own graph with [Then] and [AddNow]; other code uses [Run.Append]. [Node.Cleanup] lets a node
// run even after a cancellation. With [Node.HoldOnFailure], the nodes that depend on a failed node wait for it to be
// retried instead of being skipped.
//
// # Job options
//
// [JobOptions] set a job's queue, priority, tags, headers, start time, timeouts and [Retry] policy. A unique key
// deduplicates jobs or workflows (see [WorkflowOptions] and [Conflict]), and [Client.Find] looks up a run by its unique
// key.
//
// # Handlers
//
// If a handler returns nil, its job succeeds, even if the job was cancelled or timed out in the meantime. If it returns
// an error, the attempt fails and the retry policy applies, unless the error comes from [NoRetry], [RetryAfter],
// [Snooze], [Skip] or [CancelSelf]. Jobs run at least once, so handlers should be idempotent; see [Kind.Handle]. To
// read the results of other jobs, use [Kind.Result] and [Kind.AllResults]. [Kind.HandleMany] processes several jobs in
// one call.
//
// [Step] checkpoints part of a handler, so that the next attempt does not repeat that part. [Progress] and [Logger]
// report a job's progress and logs, and [JobInfo] describes the running job.
//
// # Workers
//
// [WorkerConfig] sets a worker's queues, concurrency (slots), shutdown timeouts and failure hook. Middleware wraps
// handlers ([HandlerFunc]) and submissions ([SubmitFunc]). A [Propagator] carries values such as a trace context from
// the submitter to the handler.
//
// # Schedules
//
// A [Schedule] starts a job or workflow according to a cron expression, in any time zone. [Client.PutSchedule] stores
// one schedule, and [Client.ApplySchedules] synchronizes all of a program's schedules. [Overlap] and [Missed] are the
// policies for overlapping runs and missed occurrences. [Client.TriggerSchedule] and [Client.Backfill] start runs on
// demand, and [Client.StopBackfill] stops a backfill. In a handler, [FireTime] returns the scheduled time of the run.
//
// # Limits and fairness
//
// A [Limit] is a concurrency limit or rate limit on the jobs that use a resource, enforced across all workers. Set it
// with [Client.PutLimit]. Within a queue, customers (JobOptions.Key and Tenant) share the workers by weight. When a
// provider throttles your requests, [Throttled] and [Client.CloseResource] postpone all jobs that use it.
// [Client.PauseQueue] pauses a whole queue.
//
// # Waiting
//
// A node can wait, without occupying a worker, for a timer ([Group.Sleep], [Group.SleepUntil]), a [Signal] from another
// program, or a person's [Approval]. People approve or reject on the admin page or through a [Run.ApprovalLink];
// programs call [Run.Approve] or [Run.Reject].
//
// # Flows
//
// A flow ([FlowKind]) is a durable function, like a workflow in Temporal. It can loop, branch, and wait without
// occupying a worker. Each time the flow wakes, Heddle replays the function from its first line, so the function must
// be deterministic. Put all side effects and all reads of external state in calls, whose results Heddle stores:
//   - [Kind.Run], [Kind.Start], [Kind.Map] and [Flow.Batch] run child jobs.
//   - [RunStep] runs a function in the same worker.
//   - [Flow.Sleep], [Flow.First], [Signal.Receive] and [Approval.Ask] wait.
//
// [Flow.Undo] registers compensation that runs if the flow fails or is cancelled. [FlowKind.Again] restarts the flow
// with an empty history (continue as new).
//
// Other code sends messages to a flow with [Signal.Post] and [Signal.PostOrStart], and reads its state with
// [Run.Published].
//
// # Changing your code
//
// During a rolling deploy, old and new workers run side by side. An old worker declines work that depends on a field
// or code change that it does not know, and the work waits for a newer worker. List the fields that you remove in
// [Kind.Versioned], guard each change to a flow with [Flow.Since], and run [Worker.Preview] before you deploy or roll back.
//
// # Monitoring and repairing runs
//
// Submit returns a [Run], the handle of the submitted work. [Client.Run] and [Client.List] find earlier runs.
// [Run.Wait], [Run.Watch] and [Run.Get] monitor a run; [Kind.ResultOf] and [Kind.AllResultsOf] read its results.
// [Kind.Call] submits one job and waits for its result. [Run.Progress] and [Run.Logs] return the progress and logs of
// handlers, and [Run.ReadToken] lets a web page show the progress.
//
// [Run.Failures] lists failed jobs, and [Run.Explain] reports why a job is waiting. [Run.Retry], [Run.Dismiss] and
// [Run.GiveUp] resolve failures. [Run.Pause], [Run.Resume], [Run.Cancel] and [Run.Delete] control the run.
//
// [Client.Jobs] searches all runs for jobs that match a [JobFilter]. [Client.RetryJobs] and [Client.CancelJobs] retry
// or cancel the matching jobs in bulk, and [Client.MoveJobs] changes their queue or priority.
//
// # Clusters and failover
//
// Any engine in a cluster can serve any request. If an engine does not respond, the client fails over to the next
// address and retries the requests that are safe to retry. A worker discovers the other engines through the one that
// you configured, connects to the leader, and reconnects when the leader changes. Its jobs keep running during the
// failover and do not use up an attempt. Set the addresses, token and TLS options in [ClientConfig].
//
// # Related packages
//
// Package sdktest runs graphs, flows and handlers in unit tests, without an engine. Packages sdkpgx and sdksql submit
// work and complete jobs inside your own pgx or database/sql transaction. Package sdkmail sends emails. Package sdkotel
// records traces and metrics with OpenTelemetry. Package table reads CSV files, JSON Lines and Excel workbooks.
//
// # Concurrency
//
// Everything in this package is safe for concurrent use unless documented otherwise. That includes a [Group].
package heddle
