// Command sqlflags replaces the names of flags with their values in the SQL that sqlc has generated.
// Run it in the repository's root. Its only argument is the directory of sqlc's output.
//
// A query in queries/ refers to a constant of engine/tables/flags.go as if it were a function:
//
//	WHERE j.flags & (FlagStopping() | FlagCancelled()) = FlagStopping()
//
// Postgres receives plain numbers. Parameters would not do, because a generic plan can use a partial index only if the
// query has the same constant as the index. FlagCutOff is the sign bit, and HasFlagCutOff(j.flags) becomes j.flags < 0.
//
// The command fails if a query uses an unknown name, or combines flags with a bare number.
package main

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"path/filepath"
	"strings"
)

// flagFiles define the flags. Package tables takes a few of them from package model.
var flagFiles = []string{"engine/tables/flags.go", "engine/model/flow.go"}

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
	values, err := readFlags(".")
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

// readFlags returns the values of the Flag constants by name. It evaluates each file alone and ignores type errors, because
// the packages import generated code, which may not compile yet.
func readFlags(root string) (map[string]int64, error) {
	values := map[string]int64{}
	for _, path := range flagFiles {
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, filepath.Join(root, path), nil, 0)
		if err != nil {
			return nil, err
		}
		config := types.Config{Error: func(error) {}}
		checked, _ := config.Check(path, positions, []*ast.File{file}, nil)
		for _, name := range checked.Scope().Names() {
			flag, isConstant := checked.Scope().Lookup(name).(*types.Const)
			if isConstant && strings.HasPrefix(name, "Flag") && flag.Val().Kind() == constant.Int {
				values[name], _ = constant.Int64Val(flag.Val())
			}
		}
	}
	return values, nil
}
