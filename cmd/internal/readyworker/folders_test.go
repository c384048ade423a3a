//go:build unix

package readyworker

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestAllowedFoldersFollowLinksAtEachCheck(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	at := func(path string) string { return filepath.Join(dir, path) }
	err := errors.Join(os.Mkdir(at("v1"), 0o700), os.Mkdir(at("v2"), 0o700), os.Symlink("v1", at("current")), os.Symlink("../v2", at("v1/out")))
	if err != nil {
		t.Fatal(err)
	}
	want := func(folder, path string, isAllowed bool) {
		t.Helper()
		if err := (folders{at(folder)}).check(at(path)); (err == nil) != isAllowed {
			t.Errorf("%s in %s: %v", path, folder, err)
		}
	}
	for _, folder := range []string{"v1", "current"} {
		want(folder, "v1/list.csv", true)
		want(folder, "current/list.csv", true)
		want(folder, folder+"/out/list.csv", false)
		want(folder, "v10/list.csv", false)
	}
	if err := errors.Join(os.Remove(at("current")), os.Symlink("v2", at("current"))); err != nil {
		t.Fatal(err)
	}
	want("current", "v1/list.csv", false)
	want("current", "v2/list.csv", true)
}
