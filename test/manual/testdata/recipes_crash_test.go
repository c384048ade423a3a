package page

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	engineURL     = flag.String("engine", "", "the URL of the engine")
	ledgerPath    = flag.String("ledger", "", "the file in which the providers write down what they do")
	secondRelease = flag.String("second-release", "", "this program, built with a call added to each recipe")
	runs          = flag.Int("runs", 0, "how often each recipe runs")
	isWorker      = flag.Bool("worker", false, "be a worker")
	lifetime      = flag.Int64("lifetime", 0, "the worker is killed right after so many effects; 0: never")

	ledgerFile  *os.File
	effectCount atomic.Int64
)

func TestMain(m *testing.M) {
	flag.Parse()
	if ledgerFile, err = os.OpenFile(*ledgerPath, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600); err != nil {
		log.Fatal(err)
	}
	config := heddle.ClientConfig{Addrs: []string{*engineURL}, RetryFor: 5 * time.Minute, Logger: slog.New(slog.DiscardHandler)}
	if client, err = heddle.NewClient(config); err != nil {
		log.Fatal(err)
	}
	if *isWorker {
		log.Fatal(work())
	}
	os.Exit(m.Run())
}

// effect is a line of the ledger. A provider ignores one whose key it has seen.
type effect struct {
	Key, Action, Subject string
	Values               []string
}

func record(ctx context.Context, action, subject string, values ...string) error {
	err := json.NewEncoder(ledgerFile).Encode(effect{heddle.IdempotencyKey(ctx), action, subject, values})
	if *isWorker && effectCount.Add(1) == *lifetime {
		self, _ := os.FindProcess(os.Getpid())
		_ = self.Kill()
	}
	return err
}

// audit is the call that the second release adds.
func audit(f *heddle.Flow) {
	_ = heddle.DoStep(f, "audited", func(ctx context.Context) error { return record(ctx, "audit", "") })
}

var (
	Collect = heddle.NewFlowKind[heddle.None, heddle.None]("collect").Versioned()
	Upload  = heddle.NewKind[[]string, heddle.None]("upload")
	Row     = heddle.NewSignal[string]("row")
)

// collect is not a recipe. It tests that the messages which do not fit into one run move on to the next, in order.
func collect(f *heddle.Flow, _ heddle.None) error {
	rows := []string{Row.Receive(f)}
	latest := heddle.Until(f.Now().Add(10 * time.Second))
	for len(rows) < 100 && f.First("more?", Row, latest) == Row {
		rows = append(rows, Row.Receive(f))
	}
	_, err := Upload.Run(f, rows)
	return err
}

func work() error {
	w := heddle.NewWorker(client, heddle.WorkerConfig{})
	Sell.Handle(w, sell)
	Subscribe.Handle(w, subscribe)
	Shop.Do(w, shop)
	Ledger.Do(w, ledger)
	Debounce.Do(w, debounce)
	Collect.Do(w, collect)
	SignUp.Do(w, signUp)
	Agent.Handle(w, agent)

	Pay.Do(w, func(ctx context.Context, order Order) error { return record(ctx, "pay", order.ID) })
	Refund.Do(w, func(ctx context.Context, order Order) error { return record(ctx, "refund", order.ID) })
	Ship.Handle(w, func(ctx context.Context, order Order) (string, error) {
		if strings.HasSuffix(order.ID, "7") {
			return "", heddle.NoRetry(errors.New("out of stock"))
		}
		return "parcel", record(ctx, "ship", order.ID)
	})
	Charge.Do(w, func(ctx context.Context, plan Plan) error {
		return record(ctx, "charge", plan.Customer, strconv.Itoa(plan.Paid))
	})
	Checkout.Do(w, func(ctx context.Context, cart Cart) error {
		return record(ctx, "checkout", cart.Customer, cart.Items...)
	})
	Book.Do(w, func(ctx context.Context, entry Entry) error {
		if strings.HasSuffix(entry.ID, "3/a") && heddle.JobInfo(ctx).Attempt == 1 {
			return errors.New("the bank is busy")
		}
		return record(ctx, "book", entry.Account, entry.ID)
	})
	Index.Do(w, func(ctx context.Context, document string) error { return record(ctx, "index", document) })
	Upload.Do(w, func(ctx context.Context, rows []string) error {
		table, _, _ := strings.Cut(rows[0], "/")
		return record(ctx, "upload", table, rows...)
	})
	Series.Do(w, func(ctx context.Context, address string) error { return record(ctx, "series", address) })
	Tool.Handle(w, func(ctx context.Context, tool string) (string, error) {
		name, _, _ := strings.Cut(tool, "/")
		return "ok", record(ctx, "tool", name, tool)
	})
	askModel = func(ctx context.Context, chat []string) (Turn, error) {
		name := chat[0]
		turn := Turn{Text: "done"}
		switch len(chat) {
		case 1:
			turn = Turn{Text: "look", Tools: []string{name + "/a"}}
		case 3:
			turn = Turn{Text: "change", Tools: []string{name + "/b", name + "/c"}, Risky: true}
		}
		return turn, record(ctx, "model", name, turn.Text)
	}
	return w.Run(context.Background())
}

// keepWorkers keeps two workers running until the test ends, and returns the count of those that it has started.
func keepWorkers(t *testing.T) *atomic.Int64 {
	killedWorkers := int64(min(max(*runs/7, 2), 10))
	oldWorkers := killedWorkers / 2 // so many are of the first release
	var started atomic.Int64
	var keepers sync.WaitGroup
	t.Cleanup(keepers.Wait)
	for range 2 {
		keepers.Go(func() {
			for t.Context().Err() == nil {
				number := started.Add(1)
				program, effects := os.Args[0], *runs*10/int(killedWorkers)
				if number > oldWorkers {
					program = *secondRelease
				}
				if number > killedWorkers {
					effects = 0
				}
				process := exec.CommandContext(t.Context(), program, "-worker", "-engine", *engineURL, "-ledger", *ledgerPath, "-lifetime", strconv.Itoa(effects))
				if out, _ := process.CombinedOutput(); len(out) > 0 {
					t.Errorf("worker %d: %s", number, out)
					return
				}
			}
		})
	}
	return &started
}

// customer uses each recipe once. Its name is the subject of all its effects.
type customer struct {
	number                    int
	name                      string
	sale, subscription, agent *heddle.Run
	rows                      []string
}

// parts returns the three items, entries or tools of the customer.
func (c *customer) parts() []string { return []string{c.name + "/a", c.name + "/b", c.name + "/c"} }

func (c *customer) refusesAgent() bool { return c.number%4 == 1 }

// begin starts the customer's flows and posts their messages.
func (c *customer) begin(ctx context.Context) error {
	plan := Plan{Customer: c.name, Due: time.Now().AddDate(0, 0, -75)} // three periods are due
	started, err := client.SubmitAll(ctx, Sell.Job(Order{c.name}), Subscribe.Job(plan, heddle.JobOptions{Unique: "plan-" + c.name}),
		Agent.Job([]string{c.name}), SignUp.Job(c.name))
	if err != nil {
		return err
	}
	c.sale, c.subscription, c.agent = started[0], started[1], started[2]
	for i, part := range c.parts() {
		if err := errors.Join(c.interruptSale(ctx, i), c.edit(ctx), enter(ctx, Entry{ID: part, Account: c.name}), c.postRow(ctx, part)); err != nil {
			return err
		}
		if count, err := addToCart(ctx, c.name, part, part); err != nil || count != i+1 {
			return fmt.Errorf("the cart has %d items after %s: %v", count, part, err)
		}
	}
	if _, err := addToCart(ctx, c.name, "", "nameless"); !errors.Is(err, heddle.ErrRejected) {
		return fmt.Errorf("an item without a name: %v", err)
	}
	if c.number == 0 { // more rows than fit into a run
		for i := range 250 {
			if err := c.postRow(ctx, fmt.Sprint(c.name, "/", i)); err != nil {
				return err
			}
		}
	}
	return enter(ctx, Entry{ID: c.parts()[0], Account: c.name}) // posted twice
}

// interruptSale cancels a third of the sales and withdraws another third, each at one of three moments.
func (c *customer) interruptSale(ctx context.Context, moment int) (err error) {
	switch c.number % 9 {
	case moment:
		err = c.sale.Cancel(ctx)
	case moment + 3:
		err = Withdraw.Post(ctx, c.sale, heddle.None{})
	}
	if errors.Is(err, heddle.ErrRefused) { // the sale has ended
		return nil
	}
	return err
}

func (c *customer) edit(ctx context.Context) error {
	if err := record(ctx, "edit", c.name); err != nil {
		return err
	}
	_, err := Edited.PostOrStart(ctx, client, Debounce.Job(c.name, heddle.JobOptions{Unique: "document-" + c.name}), heddle.None{})
	return err
}

func (c *customer) postRow(ctx context.Context, row string) error {
	c.rows = append(c.rows, row)
	_, err := Row.PostOrStart(ctx, client, Collect.Job(heddle.None{}, heddle.JobOptions{Unique: "rows-" + c.name}), row)
	return err
}

// finish does what the customer's flows are waiting for.
func (c *customer) finish(ctx context.Context) error {
	err := errors.Join(Quit.Post(ctx, c.subscription, heddle.None{}), Changed.PostTo(ctx, client, "cart-"+c.name, Change{Checkout: true}))
	if err != nil {
		return err
	}
	return await.Poll(ctx, func() error {
		if c.refusesAgent() {
			return c.agent.Reject(ctx, "allowed", "no")
		}
		return c.agent.Approve(ctx, "allowed", heddle.Decision{By: c.name})
	})
}

// forEach calls do for all customers, for up to 100 at once.
func forEach(t *testing.T, customers []*customer, do func(c *customer) error) {
	var all sync.WaitGroup
	slots := make(chan struct{}, 100)
	for _, c := range customers {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			if err := do(c); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		})
	}
	all.Wait()
}

// readLedger returns the effects that the providers have not ignored, by subject, and counts them by action.
func readLedger(t *testing.T) (bySubject map[string][]effect, counts map[string]int) {
	text, err := os.ReadFile(*ledgerPath)
	if err != nil {
		t.Fatal(err)
	}
	bySubject, counts = map[string][]effect{}, map[string]int{}
	lineOfKey := map[string]string{}
	for line := range strings.Lines(string(text)) {
		var e effect
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		if earlier, seen := lineOfKey[e.Key]; seen && e.Action != "edit" {
			if earlier != line {
				t.Errorf("two effects share one key:\n%s%s", earlier, line)
			}
			counts["repeated"]++
			continue
		}
		lineOfKey[e.Key] = line
		bySubject[e.Subject] = append(bySubject[e.Subject], e)
		counts[e.Action]++
	}
	return bySubject, counts
}

// check compares the customer's effects with what it has asked for, and returns how its sale has ended.
func (c *customer) check(ctx context.Context, effects []effect) (sale string, err error) {
	values, counts := map[string][]string{}, map[string]int{}
	var paid, indexed bool
	for _, e := range effects {
		values[e.Action] = append(values[e.Action], e.Values...)
		counts[e.Action]++
		switch e.Action {
		case "pay", "refund":
			paid = e.Action == "pay"
		case "edit", "index":
			indexed = e.Action == "index"
		}
	}
	status, saleErr := c.sale.Get(ctx)
	periods, subscriptionErr := Subscribe.ResultOf(ctx, c.subscription, "")
	answer, agentErr := Agent.ResultOf(ctx, c.agent, "")
	if err := errors.Join(saleErr, subscriptionErr, agentErr); err != nil {
		return "", err
	}
	want := func(what string, got, want any) {
		if fmt.Sprint(got) != fmt.Sprint(want) {
			err = errors.Join(err, fmt.Errorf("%s: %v, want %v", what, got, want))
		}
	}
	shipped := counts["ship"] > 0
	sale = fmt.Sprintf("sale %s, mark %q, paid %t, shipped %t", status.State, status.Mark, paid, shipped)
	want(sale+": goods for money, or a problem", paid == shipped || status.MarkOpen, true)
	want("at most one payment, shipment and refund", max(counts["pay"], counts["ship"], counts["refund"]) <= 1, true)
	want("charged periods", values["charge"], []string{"0", "1", "2"}[:periods])
	want("items at the checkout", values["checkout"], c.parts())
	want("booked entries", values["book"], c.parts())
	want("the last edit is indexed", indexed, true)
	want("uploaded rows", values["upload"], c.rows)
	want("series", counts["series"], 1)
	want("the agent's answer", answer, "done")
	want("the model's turns", values["model"], []string{"look", "change", "done"})
	tools := c.parts()
	if c.refusesAgent() {
		tools = tools[:1]
	}
	want("tools", slices.Sorted(slices.Values(values["tool"])), tools)
	return sale, err
}

func TestLedgerIsExact(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute+time.Duration(*runs)*time.Second)
	defer cancel()
	startedWorkers := keepWorkers(t)
	var customers []*customer
	for number := range *runs {
		customers = append(customers, &customer{number: number, name: fmt.Sprint("c", number)})
	}
	forEach(t, customers, func(c *customer) error {
		if err := c.begin(ctx); err != nil {
			return err
		}
		return c.finish(ctx)
	})
	t.Log("all messages are posted")
	open := heddle.JobFilter{States: []heddle.State{heddle.StateBlocked, heddle.StateScheduled, heddle.StateAvailable, heddle.StateRunning, heddle.StateRetryable}}
	err := await.Poll(ctx, func() error {
		for job, err := range client.Jobs(context.WithoutCancel(ctx), open) {
			return errors.Join(err, fmt.Errorf("a job has not ended: %+v", job))
		}
		return nil
	})
	if err != nil || t.Failed() {
		t.Fatal(err)
	}

	effects, counts := readLedger(t)
	sales := map[string]int{}
	for _, c := range customers {
		sale, err := c.check(ctx, effects[c.name])
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		sales[sale]++
	}
	for sale, count := range sales {
		t.Log(count, sale)
	}
	t.Logf("%d workers were killed; effects: %v", startedWorkers.Load()-2, counts)
	if counts["audit"] == 0 || counts["repeated"] == 0 {
		t.Error("the second release has not run, or no kill has made anything run twice")
	}
}
