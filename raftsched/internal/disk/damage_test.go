package disk

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

func TestDamagedDirectory(t *testing.T) {
	page := os.Getpagesize()
	keep := func(size int) func([]byte) []byte { return func(b []byte) []byte { return b[:size] } }
	for _, c := range []struct {
		name, files string
		damage      func([]byte) []byte
		opens       bool
	}{
		{"log truncated in its header", "raft.db", keep(100), false},
		{"log truncated to one page", "raft.db", keep(page), false},
		{"log truncated", "raft.db", keep(5 * page), false},
		{"log zeroed", "raft.db", func(b []byte) []byte { clear(b[2*page:]); return b }, false},
		{"log empty", "raft.db", keep(0), true},
		{"all snapshots", "snapshots/*/state.bin", keep(1), false},
		{"metadata of all snapshots", "snapshots/*/meta.json", keep(1), false},
		{"only the newest snapshot", "snapshots/1-80-*/state.bin", keep(1), true},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := compactedDirectory(t)
			files, _ := filepath.Glob(filepath.Join(dir, c.files))
			if len(files) == 0 {
				t.Fatal("nothing to damage")
			}
			for _, file := range files {
				content, err := os.ReadFile(file)
				must(t, err)
				must(t, os.WriteFile(file, c.damage(content), 0o600))
			}
			for range 2 { // a failure must not leave the directory locked
				d, err := Open(dir, false, slog.New(slog.DiscardHandler))
				if c.opens {
					must(t, err)
					must(t, d.Close())
				} else if err == nil || !strings.Contains(err.Error(), "empty the data directory") {
					t.Fatalf("got %v", err)
				}
			}
		})
	}
}

// compactedDirectory has the entries 50 to 99, and snapshots at 60 and 80.
func compactedDirectory(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	d, err := Open(dir, false, slog.New(slog.DiscardHandler))
	must(t, err)
	var entries []*raft.Log
	for i := range uint64(50) {
		entries = append(entries, &raft.Log{Index: 50 + i, Term: 1, Data: make([]byte, 2000)})
	}
	must(t, d.Log.StoreLogs(entries))
	for _, index := range []uint64{60, 80} {
		sink, err := d.Snapshots.Create(1, index, 1, raft.Configuration{}, 1, nil)
		must(t, err)
		_, err = sink.Write([]byte("state"))
		must(t, errors.Join(err, sink.Close()))
	}
	must(t, d.Close())
	return dir
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
