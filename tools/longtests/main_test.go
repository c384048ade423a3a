package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestOnlyLongTestsAreChosen(t *testing.T) {
	root := t.TempDir()
	var dirs []string
	for _, source := range []struct{ dir, code string }{
		{"mixed", `
			var size = func() int { return rounds.Of(1, 2) }
			func (r rig) fill() { r.fill(); size() }
			func loop() { loop() }
			func TestDirect(t *testing.T) { rounds.Long(t) }
			func TestThroughMethodAndVariable(t *testing.T) { newRig().fill() }
			func TestSame(t *testing.T) { rounds.Usual(t); loop() }
			func FuzzSame(f *testing.F) {}`},
		{"short", `func TestShort(t *testing.T) {}`},
		{"setup", `
			func TestMain(m *testing.M) { if rounds.All() {} }
			func TestAfterSetUp(t *testing.T) {}`},
		{"beside", `func Example() {}`},
	} {
		dir := filepath.Join(root, source.dir)
		dirs = append(dirs, dir)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "a_test.go"), []byte("package a\n"+source.code), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := goTestArgs("/beside$", dirs)
	want := []string{"-run=^(Example|TestAfterSetUp|TestDirect|TestThroughMethodAndVariable)$", dirs[0], dirs[2], dirs[3]}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if got, err := goTestArgs("^$", dirs[1:2]); err == nil {
		t.Errorf("got %q for a directory without long tests, want an error", got)
	}
}
