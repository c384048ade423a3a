package readyworker

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/heddle-io/heddle/internal/campaign/email"
	"github.com/heddle-io/heddle/internal/test/mailtest"
	"github.com/heddle-io/heddle/sdk/sdkmail"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

func TestEveryMailSettingIsNamedByItsFlag(t *testing.T) {
	for field := range reflect.TypeFor[sdkmail.Config]().Fields() {
		if !field.IsExported() {
			continue
		}
		var c sdkmail.Config
		fs := flag.NewFlagSet("worker", flag.ContinueOnError)
		mailFlags(fs, &c)
		name := flagNames.Replace("Config." + field.Name)
		value := map[reflect.Kind]string{reflect.String: "x", reflect.Bool: "true", reflect.Int: "7", reflect.Int64: "7s"}[field.Type.Kind()]
		before := reflect.ValueOf(c).FieldByIndex(field.Index)
		if err := fs.Parse([]string{name + "=" + value}); err != nil || before.Equal(reflect.ValueOf(c).FieldByIndex(field.Index)) {
			t.Errorf("errors call Config.%s %s, which is not the flag that sets it: %v", field.Name, name, err)
		}
	}
}

func wantFlagNames(t *testing.T, text string, wants ...string) {
	t.Helper()
	if strings.Contains(text, "Config.") {
		t.Errorf("a field is named instead of a flag: %s", text)
	}
	for _, want := range wants {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in: %s", want, text)
		}
	}
}

func TestWrongMailFlagsAreReportedAtOnce(t *testing.T) {
	for args, wants := range map[string][]string{
		"--smtp-security=ssl --smtp-from=me --smtp-bounce-to=me --smtp-helo=ö --smtp-token-file=t --smtp-connections=-1 --smtp-mails-per-connection=-1": {
			`--smtp-addr: "mail"`, `--smtp-security: "ssl"`, `--smtp-from: "me"`, `--smtp-bounce-to: "me"`, `--smtp-helo: "ö"`,
			"--smtp-token-file needs --smtp-user", "--smtp-connections: -1", "--smtp-mails-per-connection: -1",
		},
		"--smtp-security=none --smtp-user=ada --smtp-ca=missing.pem": {"--smtp-allow-plaintext", "--smtp-ca has no effect with --smtp-security=none", "--smtp-ca: "},
		"--smtp-mails-per-connection=0 --smtp-stop-wait=-1s":         {`--smtp-addr: "mail"`, "--smtp-mails-per-connection: 0", "--smtp-stop-wait: -1s"},
	} {
		_, err := parse(strings.Fields("--smtp-addr=mail "+args), none, io.Discard, io.Discard)
		wantFlagNames(t, fmt.Sprint(err), wants...)
	}
}

func TestMailErrorsAndHintsNameFlags(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("expired"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		verb, reply string
		flags       []string
		want        string
	}{
		{"", "", []string{"--smtp-from="}, "set from, or --smtp-from"},
		{"", "", []string{"--smtp-security=starttls"}, "use a port with TLS and --smtp-security=tls"},
		{"", "", []string{"--smtp-security=tls"}, "so use --smtp-security=starttls"},
		{"", "", []string{"--smtp-user=ada", "--smtp-token-file", token + ".missing"}, "--smtp-token-file: open"},
		{"EHLO", "250 test", []string{"--smtp-user=ada"}, "remove --smtp-user"},
		{"AUTH", "535 5.7.8 no", []string{"--smtp-user=ada"}, "it refuses --smtp-user and --smtp-password: 535"},
		{"AUTH", "535 5.7.8 no", []string{"--smtp-user=ada", "--smtp-token-file", token}, "it refuses the token in --smtp-token-file: 535"},
		{"MAIL", "530 5.7.0 log in first", nil, "restart the worker with --smtp-user and HEDDLE_SMTP_PASSWORD"},
		{"MAIL", "553 5.7.1 not yours", nil, "lets you send as shop@example.com, or change --smtp-from or --smtp-bounce-to"},
		{".", "450 4.7.1 too much mail", nil, "set a rate limit or --smtp-connections"},
	} {
		cfg := mailConfig(t, mailtest.ServeScript(t, mailtest.At(c.verb, c.reply)).Addr, c.flags...)
		e := sdktest.New(t)
		var sendErr error
		smtpKind.Handle(e, strictly(cfg.maxBody, func(ctx context.Context, msg email.Message) (out sent, _ error) {
			out, sendErr = cfg.send(ctx, msg)
			return out, nil
		}))
		run := e.Submit(smtpKind.Job(json.RawMessage(`{"to": "a@b.c", "text": "t"}`)))
		e.Drain()
		wantFlagNames(t, fmt.Sprintf("%v %+v", sendErr, run.Logs("")), c.want)
	}
}

func TestMailFlagsSecureTheConnection(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate
	defer web.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	msg := email.Message{To: []string{"a@b.c"}, Text: "t"}
	for _, security := range []string{"starttls", "tls"} {
		box := mailtest.ServeInbox(t, func(b *mailtest.Inbox, s *smtp.Server) {
			b.Ways, b.Password, b.Secure = []string{"PLAIN"}, "secret", security == "tls"
			s.TLSConfig, s.AllowInsecureAuth = &tls.Config{Certificates: web.TLS.Certificates}, false
		})
		args := []string{"--smtp-security", security, "--smtp-user=ada", "--smtp-password=secret"}
		_, err := mailConfig(t, box.Addr, args...).send(t.Context(), msg)
		wantFlagNames(t, fmt.Sprint(err), "specify the CA certificate in --smtp-ca")
		_, err = mailConfig(t, box.Addr, append(args, "--smtp-ca", ca)...).send(t.Context(), msg)
		if err != nil || !slices.Equal(box.Logins, []string{"PLAIN ada secret"}) {
			t.Errorf("%s: %v, logins %q", security, err, box.Logins)
		}
	}
}

// Earlier releases use the same form, so a submitted job that is repeated after an upgrade keeps its Message-ID.
func TestMessageIDOfAMailJob(t *testing.T) {
	box := mailtest.ServeInbox(t)
	c := mailConfig(t, box.Addr)
	e := sdktest.New(t)
	smtpKind.Handle(e, strictly(c.maxBody, c.send))
	for args, want := range map[string]string{
		`"subject": "s"`:                       "<RUN.1@example.com>",
		`"from": "Ann <ann@müller.example>"`:   "<RUN.1@xn--mller-kva.example>",
		`"headers": {"message-id": "<7@b.c>"}`: "<7@b.c>",
	} {
		run := e.Submit(smtpKind.Job(json.RawMessage(`{"to": "a@b.c", "text": "t", ` + args + `}`)))
		e.Advance(time.Second)
		want = strings.Replace(want, "RUN", run.ID(), 1)
		result := sdktest.Result(run, smtpKind, "")
		if header := mailtest.Read(t, box.Mails[len(box.Mails)-1]).Get("Message-Id"); header != want || result.MessageID != want {
			t.Errorf("%s: the header is %s and the result has %s, want %s", args, header, result.MessageID, want)
		}
	}
}

func TestARerunEmailHasANewMessageID(t *testing.T) {
	box := mailtest.ServeInbox(t)
	c := mailConfig(t, box.Addr)
	e := sdktest.New(t)
	smtpKind.Handle(e, strictly(c.maxBody, c.send))
	run := e.Submit(smtpKind.Job(json.RawMessage(`{"to": "a@b.c", "text": "t"}`)))
	e.Advance(time.Second)
	for range 2 {
		run.Rerun("")
		e.Advance(time.Second)
	}
	ids := map[string]bool{}
	for _, sent := range box.Mails {
		ids[mailtest.Read(t, sent).Get("Message-Id")] = true
	}
	if len(ids) != 3 {
		t.Errorf("%d emails have the IDs %v, want three different ones", len(box.Mails), ids)
	}
}
