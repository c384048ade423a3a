package advice

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// checksWarning marks a source that gives no advice to retry if the plan has a retry warning.
const checksWarning = "it checks the warning"

// retrySources has each file that prints a retry command or offers a retry button, and why that is safe after a refund.
var retrySources = map[string]string{
	"cmd/heddle/show_reasons.go":                 "it offers to finish skipped work or a cleanup, not to repeat what was compensated",
	"engine/model/retry_findings.go":             "it says how to finish a compensation, and has the warning itself",
	"cmd/heddle/advice.go":                       checksWarning,
	"engine/admin/ui/src/components/actions.tsx": checksWarning,
	"engine/admin/ui/src/pages/problems.tsx":     checksWarning,
	"engine/admin/ui/src/workflow/causes.tsx":    checksWarning,

	"engine/admin/ui/src/actions.ts":      "only ActionBar highlights its actions",
	"engine/admin/ui/src/flow/status.tsx": "it advises only a retry of the compensation",
	"cmd/heddle/job_retry.go":             "the examples in the help",
	"cmd/heddle/job_bulk.go":              "the user has asked for a retry",
	"cmd/heddle/job_retry_alarms.go":      "the user has asked for a retry",
	"cmd/heddle/job_retry_files.go":       "the user has asked for a retry",
	"engine/store/flow_rewind.go":         "the user has asked for a retry",
	"internal/flow/repair.go":             "the user has asked for a retry",
	"cmd/heddle/run_unread.go":            "it says how to correct the path of a file",
	"cmd/internal/readyworker/run.go":     "it says how to correct the path or the rows of a file",
	"cmd/heddle/series_correct.go":        "it says how a correction reaches failed rows",
}

func TestEverySourceOfRetryAdviceIsAccountedFor(t *testing.T) {
	offersRetry := regexp.MustCompile(`commandLine\("retry"|heddle retry |startBulk\("ACTION_RETRY"|advisedOf\(|adviceFor\("|advice\.For\(`)
	isSource := regexp.MustCompile(`\.(go|tsx?)$`)
	root := os.DirFS("../../..")
	found := map[string]string{}
	for _, dir := range []string{"cmd", "dag", "engine", "internal"} {
		err := fs.WalkDir(root, dir, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "node_modules" || entry.Name() == "gen":
				return fs.SkipDir
			case !isSource.MatchString(path) || strings.Contains(path, "test."):
				return nil
			}
			text, err := fs.ReadFile(root, path)
			if offersRetry.Match(text) {
				found[path] = string(text)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for path := range found {
		if retrySources[path] == "" {
			t.Errorf("%s offers a retry; use retryOffer or useRetryWarning, or add the file to retrySources", path)
		}
	}
	for path, why := range retrySources {
		if found[path] == "" || why == checksWarning && !strings.Contains(found[path], "RetryWarning(") {
			t.Errorf("the entry of %s in retrySources is no longer true", path)
		}
	}
}
