package admin

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/css"
	"github.com/chromedp/cdproto/dom"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// outside is a name of this machine that the browser does not know as one.
const outside = "heddle.example.com"

// probe lets the tests wait for the page and hold it still.
//
//go:embed testdata/probe.js
var probe string

var chromium struct {
	once  sync.Once
	ctx   context.Context
	close func()
	err   error
}

func TestMain(m *testing.M) {
	rig.Main(nil)
	// Tabs keep the processors busy: more at once only make each other wait.
	if err := flag.Set("test.parallel", "2"); err != nil {
		panic(err) // the package testing has lost a flag
	}
	code := harness.Main(m)
	if chromium.close != nil {
		chromium.close()
	}
	os.Exit(code)
}

// browser starts Chromium once for all tests.
func browser(t *testing.T) context.Context {
	t.Helper()
	path := installed.Chromium(t)
	chromium.once.Do(func() {
		options := append(chromedp.DefaultExecAllocatorOptions[:],
			chromedp.ExecPath(path), chromedp.Flag("host-resolver-rules", "MAP "+outside+" 127.0.0.1"), chromedp.Flag("disable-dev-shm-usage", true), chromedp.Flag("force-color-profile", "srgb"),
			// Without a graphics card, it is much cheaper to draw in software than to imitate one.
			chromedp.Flag("disable-gpu", true), chromedp.Flag("disable-software-rasterizer", true),
			chromedp.WSURLReadTimeout(await.Patience),
			chromedp.Flag("renderer-process-limit", "1"),  // per profile: to start one takes longer than most pages
			chromedp.Flag("allow-pre-commit-input", true)) // else it drops clicks on a page whose first picture it has not shown yet
		if os.Geteuid() == 0 {
			options = append(options, chromedp.NoSandbox)
		}
		allocated, stopAllocator := chromedp.NewExecAllocator(context.Background(), options...)
		ctx, stop := chromedp.NewContext(allocated)
		chromium.ctx, chromium.close = ctx, func() { stop(); stopAllocator() }
		chromium.err = attach(ctx)
	})
	if chromium.err != nil {
		t.Fatal(chromium.err)
	}
	return chromium.ctx
}

// profiles are lent to one test at a time. Cookies do not know ports: in a shared profile,
// whoever logs in at one engine would be logged out of another on this machine. A profile
// outlives its test, because its processes take longer to start than most pages.
var profiles = struct {
	mu   sync.Mutex
	free []context.Context
	lent map[*testing.T]context.Context
}{lent: map[*testing.T]context.Context{}}

// profile returns the profile of a test. It starts without cookies.
func profile(t *testing.T) context.Context {
	t.Helper()
	parent := browser(t)
	profiles.mu.Lock()
	defer profiles.mu.Unlock()
	if ctx, ok := profiles.lent[t]; ok {
		return ctx
	}
	if len(profiles.free) == 0 {
		ctx, _ := chromedp.NewContext(parent, chromedp.WithNewBrowserContext()) // It ends with the browser.
		if err := attach(ctx); err != nil {
			t.Fatal(err)
		}
		profiles.free = append(profiles.free, ctx)
	}
	ctx := profiles.free[0]
	profiles.free = profiles.free[1:]
	profiles.lent[t] = ctx
	t.Cleanup(func() { returnProfile(t, ctx) })
	return ctx
}

func returnProfile(t *testing.T, profile context.Context) {
	ctx, cancel := context.WithTimeout(profile, await.Patience)
	defer cancel()
	if err := chromedp.Do(ctx, command(network.ClearBrowserCookies, cdp.Empty{})); err != nil {
		t.Error(err)
		return
	}
	profiles.mu.Lock()
	defer profiles.mu.Unlock()
	delete(profiles.lent, t)
	profiles.free = append(profiles.free, profile)
}

// attach starts the browser or the tab of a new context. That lives as long as the context of
// its first action, so the limit cannot be a deadline of the context.
func attach(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { done <- chromedp.Do(ctx) }()
	select {
	case err := <-done:
		return err
	case <-time.After(await.Patience):
		return fmt.Errorf("the browser has not answered within %v", await.Patience)
	}
}

// page is a tab, with what went wrong in it.
type page struct {
	t    *testing.T
	ctx  context.Context
	base string
	// close closes the tab before the end of the test.
	close func()

	mu      sync.Mutex
	visited string // the latest path
	faults  []string
	refused []string // calls that were answered with 403
}

// look is how a tab is set up.
type look struct {
	width, height int64
	scale         float64
	dark          bool
	touch         bool
}

var (
	wide   = look{width: 1440, height: 900, scale: 1}
	laptop = look{width: 1366, height: 657, scale: 1}
	medium = look{width: 1024, height: 768, scale: 1}
	narrow = look{width: 375, height: 812, scale: 2, touch: true}
)

func (l look) inTheDark() look { l.dark = true; return l }

// open opens base+path in a tab of its own.
func open(t *testing.T, base, path string, l look) *page {
	t.Helper()
	p := newTab(t, base, l)
	p.visit(path)
	return p
}

// newTab opens an empty tab for the pages below base. At the end of the test the tab must
// have seen no script error, no refusal by the security policy, no request to
// another host.
func newTab(t *testing.T, base string, l look) *page {
	t.Helper()
	ctx, cancel := chromedp.NewContext(profile(t))
	t.Cleanup(cancel)
	p := &page{t: t, ctx: ctx, close: cancel, base: strings.TrimSuffix(base, "/")}
	own, err := url.Parse(base)
	if err != nil {
		t.Fatal(err)
	}
	if err := attach(ctx); err != nil {
		t.Fatal(err)
	}
	if err := chromedp.Listen(ctx, func(event any) { p.heed(event, own.Host) }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, f := range p.faults {
			t.Error(f)
		}
	})
	// chromedp has the browser report on nodes and style sheets, which no test asks for.
	p.run(command(css.Disable, cdp.Empty{}), command(dom.Disable, cdp.Empty{}))
	p.run(command(cdppage.AddScriptToEvaluateOnNewDocument, cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: probe, RunImmediately: new(true)}))
	p.dress(l)
	return p
}

// dress gives the tab another look. What is open stays open.
func (p *page) dress(l look) {
	p.t.Helper()
	scheme := "light"
	if l.dark {
		scheme = "dark"
	}
	p.run(chromedp.EmulateViewport(l.width, l.height, chromedp.EmulateScale(l.scale)),
		command(emulation.SetTouchEmulationEnabled, emulation.SetTouchEmulationEnabledParams{Enabled: l.touch}),
		command(emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
			{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"}}}))
}

// command is an action that sends one command of the browser's protocol.
func command[P, R any](cmd cdp.Command[P, R], params P) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, cmd, params)
		return err
	})
}

// heed notes what must not happen.
func (p *page) heed(event any, host string) {
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		d := e.ExceptionDetails
		text := d.Text
		if d.Exception != nil {
			text += " " + d.Exception.Description
		}
		p.fault("script error: %s", text)
	case *log.EventEntryAdded:
		if e.Entry.Level == log.EntryLevelError && e.Entry.Source != log.EntrySourceNetwork {
			p.fault("console: %s %s", e.Entry.Text, e.Entry.URL)
		}
	case *runtime.EventConsoleAPICalled:
		if e.Type == runtime.ConsoleAPICalledTypeError {
			var words []string
			for _, a := range e.Args {
				words = append(words, a.Description+string(a.Value))
			}
			p.fault("console.error: %s", strings.Join(words, " "))
		}
	case *network.EventResponseReceived:
		if e.Response.Status == http.StatusForbidden {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.refused = append(p.refused, e.Response.URL)
		}
	case *network.EventRequestWillBeSent:
		if u, err := url.Parse(e.Request.URL); err == nil && strings.HasPrefix(u.Scheme, "http") && u.Host != host {
			p.fault("request to another host: %s", e.Request.URL)
		}
	}
}

func (p *page) fault(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = append(p.faults, "after a visit to "+p.visited+": "+fmt.Sprintf(format, args...))
}

// refusals are the calls that the engine has refused to the page.
func (p *page) refusals() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.refused)
}

// visit goes to a path of the page. It first waits for the calls of the page that it leaves,
// since the browser would abort them. It then waits for the first paint, before which the
// browser drops what is typed and clicked.
func (p *page) visit(path string) {
	p.t.Helper()
	p.idle()
	p.mu.Lock()
	p.visited = path
	p.mu.Unlock()
	p.run(chromedp.Navigate(p.base + path))
	p.until(`performance.getEntriesByName("first-contentful-paint").length > 0`)
}

// run carries actions out within await.Patience.
func (p *page) run(actions ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, await.Patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		p.fail(err)
	}
}

// fail ends the test with a picture of what there is, the address, and the text
// without what stands between its first and last 1,500 characters.
func (p *page) fail(err error) {
	p.t.Helper()
	p.screenshot("failure-"+strings.ReplaceAll(p.t.Name(), "/", "-"), fastPNG)
	const end = 1500
	text := []rune(p.text())
	if len(text) > 2*end {
		text = slices.Concat(text[:end], []rune("\n[...]\n"), text[len(text)-end:])
	}
	p.t.Fatalf("%v\nthe page %s says:\n%s", err, p.told(`location.href`), string(text))
}

// text is what a person can read on the page.
func (p *page) text() string { return p.told(`document.body ? document.body.innerText : ""`) }

// told is a text of the page, or why there is none.
func (p *page) told(js string) string {
	ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
	defer cancel()
	s, err := chromedp.Run(ctx, chromedp.Evaluate[string](js))
	if err != nil {
		return err.Error()
	}
	return s
}

// evaluate returns the value of an expression; a promise is awaited.
func evaluate[T any](p *page, js string) (T, error) {
	ctx, cancel := context.WithTimeout(p.ctx, await.Patience)
	defer cancel()
	return chromedp.Run(ctx, chromedp.Evaluate[T](js, chromedp.EvalAwaitPromise))
}

// ask is evaluate for an expression that must not fail.
func ask[T any](p *page, js string) T {
	p.t.Helper()
	v, err := evaluate[T](p, js)
	if err != nil {
		p.fail(fmt.Errorf("%.500s: %w", js, err))
	}
	return v
}

// await is await.NoError with a failure that shows the page.
func (p *page) await(failure string, try func() error) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, await.Patience)
	defer cancel()
	if err := await.Poll(ctx, try); err != nil {
		p.fail(fmt.Errorf("%s (%w)", failure, err))
	}
}

// until waits for an expression to hold. The expression is evaluated many times, so it must
// not do what a person would do.
func (p *page) until(js string) {
	p.t.Helper()
	p.await("never holds: "+js, func() error {
		holds, err := evaluate[bool](p, `probe.holds(() => (`+js+`))`)
		if err == nil && !holds {
			return await.ErrNotYet
		}
		return err
	})
}

// sees waits until each of the texts can be read, letter case and space aside.
func (p *page) sees(texts ...string) {
	p.t.Helper()
	for _, s := range texts {
		p.until(fmt.Sprintf(`document.body.innerText.replace(/\s+/g, " ").toLowerCase().includes(%q)`, strings.ToLower(s)))
	}
}

// misses waits until none of the texts can be read. It lets the page settle first, because
// a page that is still loading lacks every text.
func (p *page) misses(texts ...string) {
	p.t.Helper()
	p.settled()
	for _, s := range texts {
		p.until(fmt.Sprintf(`probe.closeOverdueToasts(), !document.body.innerText.replace(/\s+/g, " ").toLowerCase().includes(%q)`, strings.ToLower(s)))
	}
}

// found is a script that names the elements a person would call by a name: what
// can be clicked, with this label or text, the shortest first. The switch for live data needs its full name,
// or it would get the click for a "Pause" or "Resume" that has not appeared yet.
const found = `((name) => {
  const label = (e) => (e.getAttribute("aria-label") || e.innerText || e.textContent || "").replace(/\s+/g, " ").trim();
  const seen = (e) => { const r = e.getBoundingClientRect(); return r.width > 0 && r.height > 0 && getComputedStyle(e).visibility !== "hidden"; };
  return [...document.querySelectorAll("a,button,summary,label,input,select,[role=button],[role=tab],[role=link],[role=menuitem],[role=option],[role=checkbox],[tabindex]")]
    .filter((e) => seen(e) && !e.disabled && label(e).toLowerCase().includes(name.toLowerCase()))
    .filter((e) => !label(e).endsWith(" live data") || label(e) === name)
    .sort((a, b) => label(a).length - label(b).length);
})`

// idle waits until no call is under way, and the page has drawn and acted on all answers.
func (p *page) idle() {
	p.t.Helper()
	ask[chromedp.Void](p, `probe.settle()`)
}

// settled also waits for what the page loads in other ways: its own files, and live data.
func (p *page) settled() {
	p.t.Helper()
	p.until(`!document.body.innerText.includes("Loading…") && document.querySelector("[aria-busy=true]") === null`)
	p.idle()
}

// address is the page's address below its base.
func (p *page) address() string {
	return strings.TrimPrefix(ask[string](p, `location.href`), p.base)
}

// Keys by name.
const (
	enter  = kb.Enter
	left   = kb.ArrowLeft
	escape = kb.Escape
)

// screenshots is the folder for pictures.
func screenshots() string {
	if dir := os.Getenv("HEDDLE_SCREENSHOTS"); dir != "" {
		return dir
	}
	return filepath.Join(os.TempDir(), "heddle-screenshots")
}

// picture writes what the tab shows. Small rounds leave it out.
func (p *page) picture(name string) {
	p.t.Helper()
	if rounds.All() {
		p.idle()
		p.screenshot(name, fastPNG)
	}
}

// How a screenshot is compressed.
var (
	fastPNG  = cdppage.CaptureScreenshotParams{OptimizeForSpeed: new(true)}
	smallPNG = cdppage.CaptureScreenshotParams{}
)

func (p *page) screenshot(name string, format cdppage.CaptureScreenshotParams) {
	ctx, cancel := context.WithTimeout(p.ctx, await.Patience)
	defer cancel()
	png, err := cdp.Call(ctx, chromedp.FromContext(ctx).Target, cdppage.CaptureScreenshot, format)
	if err == nil {
		err = os.MkdirAll(screenshots(), 0o755)
		if err == nil {
			err = os.WriteFile(filepath.Join(screenshots(), name+".png"), png.Data, 0o644)
		}
	}
	if err != nil {
		p.t.Errorf("screenshot %s: %v", name, err)
	}
}
