package envflag

import (
	"flag"
	"testing"
)

func TestFill(t *testing.T) {
	fs := flag.NewFlagSet("test", flag.ContinueOnError)
	dir, given, empty := fs.String("data-dir", "", ""), fs.Int("given", 1, ""), fs.Int("empty", 1, "")
	fs.Int("slots", 1, "")
	fs.Duration("wait", 0, "")
	if err := fs.Parse([]string{"--given", "2"}); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"HEDDLE_DATA_DIR": "/data", "HEDDLE_GIVEN": "3", "HEDDLE_EMPTY": "", "HEDDLE_SLOTS": "many", "HEDDLE_WAIT": "5"}
	err := Fill(fs, func(name string) string { return env[name] })
	const want = `HEDDLE_SLOTS="many": parse error; use a whole number
HEDDLE_WAIT="5": parse error; use a duration such as 30s or 2h`
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	if *dir != "/data" || *given != 2 || *empty != 1 {
		t.Errorf("data-dir is %q, given %d and empty %d", *dir, *given, *empty)
	}
}
