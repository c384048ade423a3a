// Command sqlflags replaces the names of flags, states and outcomes with their values in the SQL that sqlc has generated.
// Run it in the repository's root. Its only argument is the directory of sqlc's output.
//
// A query in queries/ refers to a Go constant (see sources) as if it were a function:
//
//	WHERE j.flags & (FlagStopping() | FlagCancelled()) = FlagStopping() AND j.state = StateReleased()
//
// Postgres receives plain numbers. Parameters would not do, because a generic plan can use a partial index only if the
// query has the same constant as the index. FlagCutOff is the sign bit, and HasFlagCutOff(j.flags) becomes j.flags < 0.
//
// The command fails if a query uses an unknown name, or compares such a column with a bare number.
package main

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	log.SetFlags(0)
	log.SetPrefix("sqlflags: ")
	if len(os.Args) != 2 {
		log.Fatal("name the directory of sqlc's output, such as internal/gen/db")
	}
	if err := run(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(dir string) error {
	values, err := readConstants(".")
	if err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.sql.go"))
	if err != nil {
		return err
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		expanded, err := expand(string(source), values)
		if err != nil {
			return fmt.Errorf("queries/%s: %w", strings.TrimSuffix(filepath.Base(file), ".go"), err)
		}
		if err := os.WriteFile(file, []byte(expanded), 0o644); err != nil {
			return err
		}
	}
	return nil
}
