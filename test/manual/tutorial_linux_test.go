package manual

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/tutorial"
)

func TestTutorials(t *testing.T) {
	t.Parallel()
	bin := t.TempDir()
	for _, dir := range []string{"cmd/heddle", "flowcheck"} {
		if err := os.Symlink(harness.Program(t, dir), filepath.Join(bin, filepath.Base(dir))); err != nil {
			t.Fatal(err)
		}
	}

	t.Run("Go", func(t *testing.T) {
		t.Parallel()
		// This comes first, because the first run of go vet takes long, and the commands of a tutorial have a time limit.
		checkRecipesWith(t, harness.Program(t, "flowcheck"))
		reader := goReader(t, bin, "tutorial")
		reader.Setenv("DATABASE_URL=" + enginetest.Database(t))
		reader.Follow(read(t, "tutorial.md"))
	})

	t.Run("README", func(t *testing.T) {
		t.Parallel()
		_, firstWorkflow, _ := strings.Cut(read(t, "../README.md"), "## A first workflow")
		// The test's engine has another address.
		onOwnEngine := strings.NewReplacer(`{"http://127.0.0.1:7400"}`, `{os.Getenv("HEDDLE_ENGINE")}`, "\t\"log\"\n", "\t\"log\"\n\t\"os\"\n")
		goReader(t, bin, "readme").Follow(onOwnEngine.Replace(firstWorkflow))
	})

	t.Run("batches", func(t *testing.T) {
		t.Parallel()
		goReader(t, bin, "batches").Follow(read(t, "workflows.md"))
	})

	t.Run("campaign", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS("../examples/files")); err != nil {
			t.Fatal(err)
		}
		reader, provider := tutorial.NewReader(t, bin, dir), &provider{}
		reader.Replace("--smtp-addr smtp.example.com:587", "--smtp-addr "+provider.start(t)+" --smtp-security none")
		page := read(t, "tutorial-campaign.md")
		if strings.Count(page, "--smtp-addr") != strings.Count(page, "--smtp-addr smtp.example.com:587") {
			t.Fatal("the page names a mail server that the test does not replace")
		}
		reader.Follow(page)

		want := []string{"ada", "grace", "ken", "ken", "me", "me", "me", "me", "me"} // the letter, Ken's reminder and the trial
		if got := provider.recipients(); !slices.Equal(got, want) {
			t.Errorf("the provider has mails for %q, want %q", got, want)
		}
		wantRow := "linus@example.com,Linus,5b18,left out,"
		if account := read(t, filepath.Join(dir, "account.csv")); !strings.Contains(account, wantRow) {
			t.Errorf("the export lacks %q:\n%s", wantRow, account)
		}
	})
}

// checkRecipesWith runs the analyzer on the recipes and on one mistake, which must be all that it finds.
func checkRecipesWith(t *testing.T, flowcheck string) {
	t.Helper()
	mistake := complete(t, "mistake", 1, "func _(f *heddle.Flow) { Pay.Start(f, Order{}) }\n")
	args, dir := []string{"vet", "-vettool=" + flowcheck}, t.TempDir()
	for i, source := range slices.Concat(granted(t, "recipes.md"), blocks(t, "recipes.md"), []string{mistake}) {
		file := filepath.Join(dir, fmt.Sprintf("block%d.go", i))
		write(t, file, []byte(source))
		args = append(args, file)
	}
	out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	if findings := regexp.MustCompile(`(?m)^[^#\n].*$`).FindAllString(string(out), -1); len(findings) != 1 || !strings.Contains(findings[0], "mistake:1") {
		t.Errorf("flowcheck: %v\n%s", err, out)
	}
}

// goReader returns a reader who builds a Go module against this checkout.
func goReader(t *testing.T, bin, name string) *tutorial.Reader {
	t.Helper()
	checkout, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	reader := tutorial.NewReader(t, bin, moduleDir(t, name))
	reader.Setenv("CHECKOUT="+checkout, "GOWORK=off", "GOSUMDB=off")
	reader.Setenv("GOFLAGS=" + os.Getenv("GOFLAGS") + " -gcflags=-N -ldflags=-s") // the tutorial's program is built five times
	return reader
}

// moduleDir returns an empty folder for the reader's module. Go's build cache goes by path, so it is the
// same folder each time, unless another run has it.
func moduleDir(t *testing.T, name string) string {
	dir := filepath.Join(os.TempDir(), "heddle-"+name+"-module")
	if os.Mkdir(dir, 0o700) != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// provider stands in for the reader's mail provider. It is the server, and also each of its sessions.
type provider struct {
	mu    sync.Mutex
	names []string
}

func (p *provider) start(t *testing.T) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return p, nil }))
	server.AllowInsecureAuth = true
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return l.Addr().String()
}

// recipients returns the sorted addresses of all mails, without their domain.
func (p *provider) recipients() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(slices.Values(p.names))
}

func (p *provider) AuthMechanisms() []string { return []string{sasl.Plain} }

func (p *provider) Auth(string) (sasl.Server, error) {
	return sasl.NewPlainServer(func(_, user, password string) error {
		if user != "shop" || password != "your password" {
			return smtp.ErrAuthFailed
		}
		return nil
	}), nil
}

func (p *provider) Rcpt(to string, _ *smtp.RcptOptions) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.names = append(p.names, strings.TrimSuffix(to, "@example.com"))
	return nil
}

func (p *provider) Mail(string, *smtp.MailOptions) error { return nil }
func (p *provider) Data(io.Reader) error                 { return nil }
func (p *provider) Reset()                               {}
func (p *provider) Logout() error                        { return nil }
