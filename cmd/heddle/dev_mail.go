package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/mailcatch"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/network/loopback"
	"github.com/heddle-io/heddle/internal/text/english"
)

// Work with caught mails and work with real ones have databases of their own, in these directories. In one
// database, a campaign could continue as the other sort, and a trial would hold the unique key of the real run.
const (
	caughtDir = "caught"
	realDir   = "real"
)

// catchingWorkerPrefix begins the name of a worker whose mails are caught. The URL of the page that shows them follows.
const catchingWorkerPrefix = "heddle dev, mails caught at "

// devMail says where the mails of heddle dev go.
type devMail struct {
	server string // --smtp-addr
	catch  bool   // --catch-mail
	listen string // --mail-listen

	dataDir        string // --data-dir
	previousServer string // the real mail server that an earlier start used
}

func (m *devMail) isCaught() bool { return m.catch || m.server == "" }

func (m *devMail) serverFile() string { return filepath.Join(m.dataDir, realDir, "smtp-addr") }

// prepare checks the flags, and returns the directory for the data.
func (m *devMail) prepare(root string) (string, error) {
	m.dataDir = root
	if host, _, err := net.SplitHostPort(m.listen); m.listen != "" && (err != nil || !loopback.IsHost(host)) {
		return "", fmt.Errorf("--mail-listen: %q is not a loopback address such as 127.0.0.1:7401; the page has no login", m.listen)
	}
	text, err := os.ReadFile(m.serverFile())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	m.previousServer = strings.TrimSpace(string(text))
	switch {
	case !m.isCaught():
		return filepath.Join(root, realDir), nil
	case err == nil && !m.catch:
		return "", fmt.Errorf(`the data directory %s was used to send real emails through %s, and may have unfinished work
to continue that work, start with --smtp-addr %[2]s and your other SMTP flags
to catch emails instead, add --catch-mail; that unfinished work then does not run`, root, m.previousServer)
	}
	return filepath.Join(root, caughtDir), nil
}

// saveServer records the real mail server, so that a later start without it is refused.
func (m *devMail) saveServer() error {
	if m.server == m.previousServer {
		return nil
	}
	f, err := os.Create(m.serverFile())
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, m.server)
	return errors.Join(err, f.Sync(), f.Close())
}

// greetingLines tells the user where mails go. page shows those that are caught.
func (m *devMail) greetingLines(page string) []string {
	if m.isCaught() {
		next := "To send real emails, start with --smtp-addr HOST:PORT."
		if m.previousServer != "" {
			next = fmt.Sprintf("Work that you submitted while real emails were being sent does not run in this mode. To return to it, start with --smtp-addr %s, without --catch-mail.", m.previousServer)
		}
		return []string{"Emails are CAUGHT, NOT SENT. Read them at " + page, next}
	}
	notes := []string{"Emails are REALLY SENT, through " + m.server + "."}
	if m.previousServer != "" && m.previousServer != m.server {
		notes = append(notes, "Previously, emails were sent through "+m.previousServer+". Unfinished work continues with the new server.")
	}
	if _, err := os.Stat(filepath.Join(m.dataDir, caughtDir)); err == nil {
		notes = append(notes, "Work that you submitted while emails were being caught is stored separately, and does not run in this mode. To return to it, add --catch-mail.")
	}
	return notes
}

// mailCatcher is the mail server of heddle dev, with its page.
type mailCatcher struct {
	smtpAddr string
	pageURL  string

	store   *mailcatch.Store
	closers []func()
	running sync.WaitGroup
}

// start serves the mails in dir. If listen is empty, the page gets the port after the engine's.
func (c *mailCatcher) start(dir, listen, engineURL string) (err error) {
	c.store, err = mailcatch.Open(filepath.Join(dir, "mails"))
	if err != nil {
		return fmt.Errorf("directory of caught emails: %w", err)
	}
	web, err := listenForPage(listen, engineURL)
	if err != nil {
		return err
	}
	mail, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return errors.Join(err, web.Close())
	}
	c.smtpAddr = mail.Addr().String()
	c.pageURL = "http://" + web.Addr().String()
	page := &http.Server{Handler: c.store.Page(), ReadHeaderTimeout: time.Minute}
	server := c.store.Server()
	// Both return only when they are closed. The mail server knows its listener only once it serves.
	c.running.Go(func() { _ = page.Serve(web) })
	c.running.Go(func() { _ = server.Serve(mail) })
	c.closers = append(c.closers, func() { _, _, _ = page.Close(), server.Close(), mail.Close() })
	return nil
}

func listenForPage(listen, engineURL string) (net.Listener, error) {
	if listen != "" {
		l, err := net.Listen("tcp", listen)
		if err != nil {
			return nil, fmt.Errorf("--mail-listen: %s; choose another address", err.Error()) // a wrapped error would get the advice for --listen
		}
		return l, nil
	}
	if u, err := url.Parse(engineURL); err == nil {
		port, _ := strconv.Atoi(u.Port())
		if l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port+1)); err == nil {
			return l, nil
		}
	}
	return net.Listen("tcp", "127.0.0.1:0")
}

func (c *mailCatcher) stop() {
	for _, stop := range c.closers {
		stop()
	}
	c.running.Wait()
}

// mailReportInterval is the shortest time between two lines about caught mails.
const mailReportInterval = 5 * time.Second

// startReports starts a goroutine that prints how many mails were caught, and warns of other workers that send mails. It
// ends at stop.
func (c *mailCatcher) startReports(out io.Writer, engineURL string) error {
	e, err := dial.Target{Addrs: []string{engineURL}}.Open()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.closers = append(c.closers, cancel)
	c.running.Go(func() {
		reportedCount := c.store.Count()
		warned := map[string]bool{}
		for pace.Sleep(ctx, mailReportInterval) == nil {
			if n := c.store.Count(); n != reportedCount {
				fmt.Fprintf(out, "%s caught so far, none sent: %s\n", english.Count(n, "email"), c.pageURL)
				reportedCount = n
			}
			_, others := mailWorkers(ctx, e)
			for _, name := range others {
				if !warned[name] {
					fmt.Fprintf(out, "warning: the worker %q also runs email jobs, and its emails are not caught; stop that worker, or start heddle dev with --smtp-addr\n", output.Plain(name))
				}
				warned[name] = true
			}
		}
	})
	return nil
}

// mailWorkers returns the URL of the page of caught mails, if a worker of heddle dev catches them, and the names of the
// other workers that send mails. Both are empty if the workers cannot be listed.
func mailWorkers(ctx context.Context, e *dial.Engine) (page string, others []string) {
	all, _ := listSessions(ctx, e)
	var newest time.Time // after a crash, the worker from before is listed for a while
	for _, s := range all {
		at, catches := strings.CutPrefix(s.GetWorker(), catchingWorkerPrefix)
		if opened := s.GetOpenedAt().AsTime(); catches && !opened.Before(newest) {
			page, newest = at, opened
		} else if !catches && slices.Contains(s.GetKinds(), "smtp") {
			others = append(others, s.GetWorker())
		}
	}
	return page, others
}

// sayIfCaught tells somebody who has submitted or follows a workflow with mails that they are not sent.
func sayIfCaught(ctx context.Context, e *dial.Engine, workflow string, line *output.Progress) {
	page, _ := mailWorkers(ctx, e)
	if page == "" {
		return
	}
	emails, err := firstJobs(ctx, e, &heddlev1.JobFilter{WorkflowId: &workflow, Kind: new("smtp")}, 1)
	if err == nil && len(emails) > 0 {
		line.Say("heddle dev catches these emails and does not send them; read them at " + page)
	}
}
