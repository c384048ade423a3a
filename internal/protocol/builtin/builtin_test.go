package builtin

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	ownKindLiteral = regexp.MustCompile(`"((?:flow:)?sdklock\.[a-z]+|heddle\.[a-z]+)"`)
	literalOfLock  = regexp.MustCompile(`New(?:FlowKind|Kind|Signal)\[.*\]\("`)
)

// A new kind or signal of Heddle's own must come to this package, or people would see it as one of theirs.
func TestTheListHasAllThatTheCodeMakes(t *testing.T) {
	notKinds := map[string]bool{"heddle.wait": true, "heddle.warning": true} // a queue, and a setting of Postgres
	for _, folder := range []string{"sdk", "engine", "cmd"} {
		err := filepath.WalkDir(filepath.Join("../../..", folder), func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "node_modules" || entry.Name() == "sdkotel": // its attributes begin with "heddle." too
				return fs.SkipDir
			case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
				return nil
			}
			source, err := os.ReadFile(path)
			for _, found := range ownKindLiteral.FindAllStringSubmatch(string(source), -1) {
				if _, isListed := kindNamed(found[1]); !isListed && !notKinds[found[1]] {
					t.Errorf("%s has the kind %q, which Kinds lacks", path, found[1])
				}
			}
			if filepath.Base(filepath.Dir(path)) == "sdklock" && literalOfLock.Match(source) {
				t.Errorf("%s names a kind or a signal itself; add it to package builtin", path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestNamesOfLocks(t *testing.T) {
	for _, c := range [][2]string{
		{LockOfKeeper("lock:accounts:42"), "accounts/42"},
		{LockOfKeeper("lock:files:a:b#c"), "files/a:b#c"},
		{LockOfKeeper("lock:files#9f86d0"), "files"},
		{LockOfKeeper("lock:whole:"), "whole"},
		{LockOfCall("lock accounts#2 (3)"), "accounts"},
		{LockOfCall("lock my rooms (2)"), "my rooms"},
		{KeeperKeyOfClaim([]byte(`["heddle-codec",1,["aes-gcm"],"AA=="]`)), ""},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
	if IsRelease("lock:door", ChangedSignal, []byte(`{"Release":"a secret","TakeOver":null}`)) {
		t.Error("a message of the user's would skip the codecs")
	}
}
