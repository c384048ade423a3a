package sdk

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestWatchPublished(t *testing.T) {
	codecs := []heddle.Codec{encryption(t, "a", "a")}
	p, secrets, dsn := openWithRoles(t, codecs...)
	counter := heddle.NewFlowKind[int, heddle.None]("counter")
	tick := heddle.NewSignal[int]("tick")
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		counter.Do(w, func(f *heddle.Flow, n int) error {
			f.Publish(map[int]bool{n: true})
			if n == 2 {
				return errors.New("enough")
			}
			return counter.Again(n + tick.Receive(f))
		})
	})
	seenBy := func(token string, run *heddle.Run) *heddle.Run {
		return p.configured(heddle.ClientConfig{Token: token, Codecs: codecs}).Run(run.ID())
	}
	made := func(token string, err error) string {
		p.noError(err)
		return token
	}
	w := heddle.NewWorkflow("two")
	w.Add(counter.Job(0, heddle.JobOptions{Name: "a"}))
	w.Add(counter.Job(2, heddle.JobOptions{Name: "b"}))
	chain, graph, other := p.submit(counter.Job(0)), p.submit(w), p.submit(counter.Job(2))
	tokens := map[string]string{}
	for path, run := range map[string]*heddle.Run{"": chain, "a": graph} {
		tokens[path] = made(run.PublishedToken(p.ctx, path, 0))
		var state map[int]bool
		got := ""
		for err := range seenBy(tokens[path], run).WatchPublished(p.ctx, path, &state) {
			p.noError(err)
			got += fmt.Sprint(state)
			if !state[2] {
				p.noError(tick.Post(p.ctx, run, 1, heddle.PostOptions{Path: path}))
			}
		}
		if got != "map[0:true]map[1:true]map[2:true]" {
			t.Errorf("the states at %q: %s", path, got)
		}
	}

	first := func(run *heddle.Run, path string) error {
		for err := range run.WatchPublished(p.ctx, path, new(map[int]bool)) {
			return err
		}
		return errors.New("no state")
	}
	timed := made(chain.PublishedToken(p.ctx, "", time.Hour))
	for name, c := range map[string]struct{ got, want error }{
		"an operator":               {first(chain, ""), nil},
		"a token from after Again":  {first(seenBy(timed, chain), ""), nil},
		"a token for progress":      {first(seenBy(made(chain.ReadToken(p.ctx, 0)), chain), ""), heddle.ErrDenied},
		"another run":               {first(seenBy(tokens[""], other), ""), heddle.ErrDenied},
		"another path":              {first(seenBy(tokens["a"], graph), "b"), heddle.ErrDenied},
		"the run around the flow":   {first(seenBy(tokens["a"], graph), ""), heddle.ErrDenied},
		"another method":            {seenBy(tokens[""], chain).Published(p.ctx, "", new(any)), heddle.ErrDenied},
		"a viewer without payloads": {first(seenBy(secrets[engine.RoleViewer], chain), ""), heddle.ErrDenied},
		"a worker":                  {first(seenBy(secrets[engine.RoleWorker], chain), ""), heddle.ErrDenied},
		"another submitter":         {first(seenBy(secrets[engine.RoleSubmitter], chain), ""), heddle.ErrDenied},
		"not a flow":                {first(graph, ""), heddle.ErrRefused},
		"no such path":              {first(graph, "c"), heddle.ErrNotFound},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%s: %v, want %v", name, c.got, c.want)
		}
	}

	req, err := http.NewRequestWithContext(p.ctx, http.MethodPost, p.addr+"/heddle.v1.ProgressService/Published", strings.NewReader("{}"))
	p.noError(err)
	req.Header = http.Header{"Content-Type": {"application/json"}, "Origin": {"https://shop.example"}, "Sec-Fetch-Site": {"cross-site"}, "Authorization": {"Bearer " + tokens["a"]}}
	res, err := http.DefaultClient.Do(req)
	p.noError(err)
	res.Body.Close()
	if res.StatusCode != http.StatusOK || res.Header.Get("Access-Control-Allow-Origin") != "https://shop.example" {
		t.Errorf("from another site: %s, %v", res.Status, res.Header)
	}

	db, err := pgx.Connect(p.ctx, dsn)
	p.noError(err)
	defer db.Close(context.WithoutCancel(p.ctx))
	_, err = db.Exec(p.ctx, "UPDATE heddle.finished_jobs SET finished_at = now() - interval '2 hours'")
	p.noError(err)
	p.noError(first(seenBy(timed, chain), ""))
	if err := first(seenBy(tokens[""], chain), ""); !errors.Is(err, heddle.ErrDenied) {
		t.Errorf("two hours after the end: %v", err)
	}
	_, err = chain.DeleteFlow(p.ctx)
	p.noError(err)
	if err := first(seenBy(timed, chain), ""); !errors.Is(err, heddle.ErrDenied) {
		t.Errorf("after a delete: %v", err)
	}
}
