package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// guideBlocks returns the code in one language that docs/campaigns.md tells its reader to copy.
func guideBlocks(language string) (string, error) {
	guide, err := os.ReadFile(filepath.Join(*checkout, "docs", "campaigns.md"))
	if err != nil {
		return "", fmt.Errorf("%w; set -checkout to the root of the repository", err)
	}
	text, _, _ := strings.Cut(string(guide), "\n## Running the campaign")
	var code strings.Builder
	for _, block := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(text, -1) {
		code.WriteString(block[1])
	}
	return code.String(), nil
}

// buildGuide builds the guide's program as dir/shop, without the delay before the reminders.
func buildGuide(ctx context.Context, dir string) error {
	source, err := guideBlocks("go")
	if err != nil {
		return err
	}
	edits := map[string]string{"72*time.Hour": "time.Millisecond"}
	if !*reminders {
		edits["reminders.AddFrom(AddReminders.Job(name))"] = ""
	}
	for old, edited := range edits {
		if !strings.Contains(source, old) {
			return fmt.Errorf("the campaign guide no longer contains %s; update the benchmark", old)
		}
		source = strings.Replace(source, old, edited, 1)
	}
	shop := filepath.Join(dir, "shop")
	if err := os.WriteFile(shop+".go", []byte(source), 0o600); err != nil {
		return err
	}
	return command(ctx, nil, "go", "build", "-C", *checkout, "-o", shop, shop+".go").Run()
}

// sendFromGo runs the program of the guide.
func sendFromGo(ctx context.Context, t *trial) error {
	report, err := t.measure(ctx, []string{t.shop, "work"}, func(ctx context.Context) (*exec.Cmd, error) {
		return command(ctx, t.env, t.shop, "start", "spring"), nil
	})
	if err != nil {
		return err
	}
	return t.checkReport(report)
}

// checkReport compares a campaign's report with the emails that the inbox must have.
func (t *trial) checkReport(report string) error {
	for _, batch := range []string{"offers", "reminders"}[:len(subjects())] {
		if !strings.Contains(report, fmt.Sprintf("%s: %d sent", batch, *mails)) {
			return fmt.Errorf("the report does not have %d %s:\n%s", *mails, batch, report)
		}
	}
	return nil
}
