package ability

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

type flags struct{ keepsNotes, together bool }

func (f flags) GetKeepsNotes() bool { return f.keepsNotes }
func (f flags) GetTogether() bool   { return f.together }

// The forms are written out, as released programs send and expect them.
func TestFormsOfEachLevel(t *testing.T) {
	const base = " and knows limits and knows waits and looks again and frees keys and runs flows and tags workflows and reads JSON"
	for _, want := range []struct {
		from, to           Level
		flags              flags
		revision           int32
		clauses            string
		ofFlags, ofComment Level
	}{
		{0, 2, flags{}, 0, "", 3, 0},
		{3, 3, flags{}, 0, base + " and takes unique keys", 3, 3},
		{4, 7, flags{true, false}, 0, base + " and takes unique keys", 4, 3},
		{8, 8, flags{true, true}, 0, base + " and links runs and takes unique keys", 8, 8},
		{9, 10, flags{true, true}, 1, base + " and links runs and hashes arguments and takes unique keys", 8, 9},
		{11, 11, flags{true, true}, 2, base + " and links runs and hashes arguments and controls batches and takes unique keys", 8, 11},
		{12, Now, flags{true, true}, 3, base + " and links runs and hashes arguments and controls batches and takes unique keys", 8, 11},
	} {
		for level := want.from; level <= want.to; level++ {
			got := want
			got.flags.keepsNotes, got.flags.together = Flags(level)
			got.revision, got.clauses = Revision(level), Clauses(level)
			got.ofFlags, got.ofComment = OfFlags(got.flags), OfComment(got.clauses)
			if got != want {
				t.Errorf("level %d: %+v, want %+v", level, got, want)
			}
		}
	}
	if level := OfFlags(flags{together: true}); level != Together {
		t.Errorf("a poll without flows has level %d", level)
	}
}

func TestCheckMembers(t *testing.T) {
	at := func(level Level) map[string]uint64 { return map[string]uint64{"abilities": level} }
	const (
		withVersion    = "engine b (version 0.9) does not support this; upgrade it"
		withoutVersion = "engine b does not support this; upgrade it"
	)
	for _, c := range []struct {
		name, version string
		features      map[string]uint64
		want          string
	}{
		{"at the level", "0.9", at(WholeFlows), ""},
		{"at the level, without a version", "", at(WholeFlows), ""},
		{"not introduced yet", "", nil, ""},
		{"below the level", "0.9", at(WholeFlows - 1), withVersion},
		{"without features", "0.9", nil, withVersion},
		{"below the level, without a version", "", at(WholeFlows - 1), withoutVersion},
	} {
		members := []*heddlev1.Member{{Id: "a", Features: at(Now)}, {Id: "b", Version: c.version, Features: c.features}}
		got := ""
		if err := CheckMembers(members, WholeFlows, "this"); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestNumbersInQueriesMatchTheLevels(t *testing.T) {
	files, err := filepath.Glob("../../../queries/*.sql")
	if err != nil {
		t.Fatal(err)
	}
	comparison := regexp.MustCompile(`'` + Feature + `'.*?\) ([<>=]+ \d+)`)
	got := map[string]string{}
	for _, file := range files {
		sql, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range comparison.FindAllStringSubmatch(string(sql), -1) {
			got[filepath.Base(file)] += found[1]
		}
	}
	want := map[string]string{"keys.sql": fmt.Sprint(">= ", FlowNotes), "messages.sql": fmt.Sprint(">= ", WholeFlows)}
	if !maps.Equal(got, want) {
		t.Errorf("the queries compare the level by %v, want %v", got, want)
	}
}
