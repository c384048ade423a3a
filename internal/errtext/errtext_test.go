package errtext

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The texts are written out, as released programs have stored or sent them.
func TestTextsOfReleasesAreRead(t *testing.T) {
	const waive = "the flow owes 1 undo function; to go on without the difference, dismiss the flow while it is stuck"
	for text, matches := range map[string]func(string) bool{
		waive: AsksForWaiver,
		waive + ", which runs its undo functions anyway":              AsksToUndoAnyway,
		"no; undoing the work has failed too: why":                    func(s string) bool { why, _ := UndoFailure(s); return why == "why" },
		`the worker "w" was lost`:                                     IsLostWorker,
		"deadline exceeded; the last attempt: the worker was lost":    MentionsLoss,
		"the attempt was lost after it had been told to stop":         MentionsLoss,
		"the mail may have been delivered: it was sent in full":       DoubtsDelivery,
		"snoozed for 5s: mails are held back until 20:05:30 UTC: 535": func(s string) bool { return HasHold(s) && WhyTurnedAway(s) == "535" },
		"held back: 535": IsHeldBack,
		"codec: encryption cannot decode a payload":                           HasCodec,
		"gpu is closed until 2030-01-01 09:00:00 UTC":                         func(s string) bool { name, _ := ClosedResource(s); return name == "gpu" },
		"nobody decided in time":                                              IsUndecided,
		"run r may not wait for run s":                                        func(s string) bool { return IsDeniedWait("r", s) && !IsDeniedWait("s", s) },
		"selection has a field that this engine does not know; upgrade":       func(s string) bool { return HasUnknownField(s, "selection") && HasUnknownField(s, "") },
		`unmarshal message: proto: (line 1:2): unknown field "wholeFlows"`:    func(s string) bool { return UnknownJSONField(s) == "wholeFlows" },
		"there is no method /heddle.v1.KindService/Put":                       IsUnknownMethod,
		`this call takes a token: send it as "Authorization: Bearer <token>"`: AsksForToken,
		"job.args: 11 bytes are over the limit of 10":                         HasArgsOverLimit,
		`already exists: 01900000-0000-7000-8000-000000000000 (k) holds the unique key "u"`: func(s string) bool {
			return WithoutKeyHolder(s) == "already exists: another run holds the unique key"
		},
	} {
		if !matches(text) {
			t.Errorf("%q is no longer read as before", text)
		}
		if matches("something else has failed") {
			t.Errorf("another error is taken for %q", text)
		}
	}
}

func TestPatternsInQueriesMatchTheTexts(t *testing.T) {
	files, err := filepath.Glob("../../queries/*.sql")
	if err != nil {
		t.Fatal(err)
	}
	patterns := 0
	for _, file := range files {
		sql, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range regexp.MustCompile(`error I?LIKE '([^']*)'`).FindAllStringSubmatch(string(sql), -1) {
			patterns++
			like := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(found[1]), "%", ".*") + "$")
			matchesLoss := like.MatchString(LostWorker("")) && like.MatchString(LostWorker("w"))
			if !matchesLoss && !like.MatchString(TimedOut) {
				t.Errorf("%s: %s matches no text of this package; decide by a flag or a code", file, found[0])
			}
		}
	}
	if patterns == 0 {
		t.Error("no query reads an error; remove this test")
	}
}

func TestTypeScriptHasTheSameTexts(t *testing.T) {
	for file, texts := range map[string][]string{
		"sdk/typescript/src/values/error-text.ts": {Waive, strings.TrimPrefix(UndoAnyway, Waive), strings.TrimPrefix(PassOver, Waive), UndoFailed, TimedOut, Undecided},
		"engine/admin/ui/src/errtext.ts":          {MayHaveBeenDelivered, CallMayHaveRun, strings.TrimPrefix(PassOver, Waive), loss.String()},
	} {
		source, err := os.ReadFile(filepath.Join("../..", file))
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range texts {
			if !strings.Contains(string(source), `"`+text+`"`) && !strings.Contains(string(source), "/"+text+"/") {
				t.Errorf("%s lacks the text %q", file, text)
			}
		}
	}
}
