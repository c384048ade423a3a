import{Fragment as a,base as s,call as i,createElement as e,go as d,isOperator as l,me as n,perform as h}from"./app.js";function G(){let r=location.origin+s.replace(/\/$/,""),w=n.value?.name&&n.value.name!=="anonymous"?`export HEDDLE_TOKEN=...
`:"",f=async()=>{let o=await fetch(`${s}demo.json`,{credentials:"same-origin"});if(!o.ok)throw new Error("this engine has no demo workflow");let t=(await i("WorkflowService/Submit",await o.json())).results?.[0];if(!t?.id||t.message)throw new Error(t?.message??"the engine did not return the id of the workflow");return t.id};return e("div",{class:"panel empty"},e("h2",null,"No jobs yet"),e("p",null,"A job has a kind, which selects its handler, and arguments. Submit one, and a worker that handles its kind runs it."),n.value?.dev&&l.value?e("div",{class:"row"},e("button",{type:"button",class:"primary",onClick:()=>{h(f,o=>(d(`/workflows/${o}`),"Submitted the demo workflow"))}},"Run a demo workflow"),e("span",{class:"muted"},"About 200 jobs with batches, a branch that fails and a continuation. The engine runs them itself.")):null,e("h3",null,"On the command line"),e("pre",{class:"code",tabIndex:0,"aria-label":"A first job on the command line"},`export HEDDLE_ENGINE=${r}
${w}worker --engine ${r} &   # serves the kind http; "heddle dev" has a worker already
heddle submit http url=${r}/healthz --wait`),e("h3",null,"A job in Go"),e("pre",{class:"code",tabIndex:0,"aria-label":"A first job in Go"},`var Greet = heddle.NewKind[string, string]("greet")

c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"${r}"}})
w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: 64})
Greet.Handle(w, func(ctx context.Context, name string) (string, error) {
	return "hello, " + name, nil
})
go w.Run(ctx)

answer, err := Greet.Call(ctx, c, "world") // submit and wait`),e("h3",null,"A graph in Go"),e("p",null,"A workflow can be a graph (DAG) of jobs and batches. Each starts when its dependencies have finished, and this page draws them."),e("pre",{class:"code",tabIndex:0,"aria-label":"A first graph in Go"},`wf := heddle.NewWorkflow("party")
host := wf.Add(Greet.Job("host"))
guests := wf.Batch("guests").After(host)
for _, name := range []string{"Ada", "Alan", "Grace"} {
	guests.Add(Greet.Job(name)) // these run in parallel
}
wf.Add(Greet.Job("everybody")).After(guests)
wf.Add(Greet.Job("doctor")).After(guests.On(heddle.Failed)) // only after a failure

party, err := c.Submit(ctx, wf)`),e("h3",null,"A flow in Go"),e("p",null,"A flow is a workflow that you write as one function. It calls jobs, and can wait for days without holding a worker."),e("pre",{class:"code",tabIndex:0,"aria-label":"A first flow in Go"},`var Welcome = heddle.NewFlowKind[string, string]("welcome").Versioned()

Welcome.Handle(w, func(f *heddle.Flow, name string) (string, error) { // before w.Run
	f.Sleep("a day later", 24*time.Hour)
	return Greet.Run(f, name)
})

run, err := c.Submit(ctx, Welcome.Job("Ada", heddle.JobOptions{Unique: "welcome-ada"}))`))}export{G as Lesson};
