import type { JSX } from "preact";
import { isOperator, me } from "../access.ts";
import { perform } from "../perform.ts";
import type { SubmitRequest } from "../gen/api.ts";
import { go } from "../router.ts";
import { base, call } from "../rpc.ts";

/** What jobs, graphs and flows are, and how to submit the first. */
export function Lesson(): JSX.Element {
  const at = location.origin + base.replace(/\/$/, "");
  const token = me.value?.name && me.value.name !== "anonymous" ? "export HEDDLE_TOKEN=...\n" : "";
  const demo = async (): Promise<string> => {
    const answer = await fetch(`${base}demo.json`, { credentials: "same-origin" });
    if (!answer.ok) throw new Error("this engine has no demo workflow");
    const submitted = await call("WorkflowService/Submit", (await answer.json()) as SubmitRequest);
    const result = submitted.results?.[0];
    if (!result?.id || result.message) throw new Error(result?.message ?? "the engine did not return the id of the workflow");
    return result.id;
  };
  return (
    <div class="panel empty">
      <h2>No jobs yet</h2>
      <p>A job has a kind, which selects its handler, and arguments. Submit one, and a worker that handles its kind runs it.</p>
      {me.value?.dev && isOperator.value ? (
        <div class="row">
          <button type="button" class="primary" onClick={() => void perform(demo, (id) => { go(`/workflows/${id}`); return "Submitted the demo workflow"; })}>Run a demo workflow</button>
          <span class="muted">About 200 jobs with batches, a branch that fails and a continuation. The engine runs them itself.</span>
        </div>
      ) : null}
      <h3>On the command line</h3>
      <pre class="code" tabIndex={0} aria-label="A first job on the command line">{`export HEDDLE_ENGINE=${at}
${token}worker --engine ${at} &   # serves the kind http; "heddle dev" has a worker already
heddle submit http url=${at}/healthz --wait`}</pre>
      <h3>A job in Go</h3>
      <pre class="code" tabIndex={0} aria-label="A first job in Go">{`var Greet = heddle.NewKind[string, string]("greet")

c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"${at}"}})
w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: 64})
Greet.Handle(w, func(ctx context.Context, name string) (string, error) {
	return "hello, " + name, nil
})
go w.Run(ctx)

answer, err := Greet.Call(ctx, c, "world") // submit and wait`}</pre>
      <h3>A graph in Go</h3>
      <p>A workflow can be a graph (DAG) of jobs and batches. Each starts when its dependencies have finished, and this page draws them.</p>
      <pre class="code" tabIndex={0} aria-label="A first graph in Go">{`wf := heddle.NewWorkflow("party")
host := wf.Add(Greet.Job("host"))
guests := wf.Batch("guests").After(host)
for _, name := range []string{"Ada", "Alan", "Grace"} {
	guests.Add(Greet.Job(name)) // these run in parallel
}
wf.Add(Greet.Job("everybody")).After(guests)
wf.Add(Greet.Job("doctor")).After(guests.On(heddle.Failed)) // only after a failure

party, err := c.Submit(ctx, wf)`}</pre>
      <h3>A flow in Go</h3>
      <p>A flow is a workflow that you write as one function. It calls jobs, and can wait for days without holding a worker.</p>
      <pre class="code" tabIndex={0} aria-label="A first flow in Go">{`var Welcome = heddle.NewFlowKind[string, string]("welcome").Versioned()

Welcome.Handle(w, func(f *heddle.Flow, name string) (string, error) { // before w.Run
	f.Sleep("a day later", 24*time.Hour)
	return Greet.Run(f, name)
})

run, err := c.Submit(ctx, Welcome.Job("Ada", heddle.JobOptions{Unique: "welcome-ada"}))`}</pre>
    </div>
  );
}
