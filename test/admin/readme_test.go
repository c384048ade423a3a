package admin

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/heddle-io/heddle/test/harness"
)

// maxPictureBytes bounds a picture of the manual, since each version of it stays in the repository.
const maxPictureBytes = 200_000

// runExample runs an example until its workflow has finished, and returns the URL of its engine and the path of its run.
// The admin page stays until the end of the test.
func runExample(t *testing.T, name string, flags ...string) (url, path string) {
	t.Helper()
	cmd := exec.Command(harness.Program(t, "examples/"+name), append(flags, "-stay", "10m")...)
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			t.Error(err)
		}
		_, _ = io.Copy(io.Discard, out)
		_ = cmd.Wait() // a campaign that has failed exits with 1
	})
	announcement := regexp.MustCompile(`(http://[^/]+)(/workflows/\S+) stays for`)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if found := announcement.FindStringSubmatch(lines.Text()); found != nil {
			return found[1], found[2]
		}
	}
	t.Fatal("the example has ended without keeping its admin page")
	return "", ""
}

// manualPicture saves the tab as a picture of the manual. "make screenshots" copies those into docs.
func (p *page) manualPicture(name string) {
	p.t.Helper()
	p.settled()
	p.accessible()
	p.screenshot("manual-"+name, smallPNG)
	if info, err := os.Stat(filepath.Join(screenshots(), "manual-"+name+".png")); err != nil || info.Size() > maxPictureBytes {
		p.t.Errorf("the picture %s: %v, %v; it may have %d bytes", name, info, err, maxPictureBytes)
	}
}

// The campaign of the README looks like the success that it is, and the page shows what the captions say.
func TestPicturesOfTheCampaign(t *testing.T) {
	t.Parallel()
	url, run := runExample(t, "campaign")
	p := open(t, url, run, look{width: 1440, height: 720, scale: 1})
	p.sees("campaign", "succeeded", "offers", "reminders", "10 tolerated failures", "Live")
	p.showsNoRed()
	p.until(`document.querySelector(".wf-counts .harmless")?.innerText.trim() === "10 tolerated" && !document.querySelector(".wf-counts").innerText.includes("failed")`)
	p.manualPicture("workflow")

	p.opensWhole(run, "send")

	p.visit(run + "?view=timeline")
	p.sees("offers", "send", "Live")
	p.manualPicture("timeline")

	p.visit(run)
	p.clickAt(`[...document.querySelectorAll(".box-label")].find((label) => label.textContent === "reminders")`)
	p.click("Rerun from here")
	p.sees("succeeded jobs")
	p.manualPicture("preview")

	p.visit("/")
	p.sees("Nothing is failing", "10 tolerated failures", "Recent runs", ", 10 tolerated")
	p.showsNoRed()
}

func TestPicturesOfAFailedCampaign(t *testing.T) {
	t.Parallel()
	url, run := runExample(t, "campaign", "-refuse", "0.06", "-tolerance", "2")
	p := open(t, url, run+"?view=table", look{width: 1440, height: 800, scale: 1})
	p.sees("offers: ", " failed, 20 allowed", "Customer: ", "Live")
	p.manualPicture("jobs")

	p.visit("/")
	p.sees("Failed run", "no such mailbox", "Live")
	p.manualPicture("overview")
}

func TestPicturesOfTheETL(t *testing.T) {
	t.Parallel()
	url, run := runExample(t, "tree")
	p := open(t, url, run, look{width: 1560, height: 620, scale: 1})
	p.sees("sales-etl", "4 × transform", "too many connections", "Live")
	p.showsCards("download", "transform", "load", "publish", "alert")
	p.visit(run + "?sel=c4") // the stage "transform"
	p.sees("import/store-36.csv", "too many connections", "Live")
	p.manualPicture("stages")
	p.opensWhole(run, "transform")
}
