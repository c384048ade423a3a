package main

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
)

// sources are the files that define the constants. sqlName returns a constant's name in SQL, or "" if it has none.
var sources = []struct {
	path    string
	sqlName func(*types.Const) string
}{
	{"engine/tables/flags.go", (*types.Const).Name},                   // FlagFlow, StateEnded
	{"engine/model/flow.go", (*types.Const).Name},                     // package tables takes a few flags from here
	{"dag/dag.go", dagName},                                           // OutcomeFailed, CascadeStop
	{"internal/gen/heddle/v1/common.pb.go", enumName("", "Mark")},     // MarkUndoFailed
	{"internal/gen/heddle/v1/schedule.pb.go", enumName("", "Fate")},   // FateStarted
	{"internal/gen/heddle/v1/common.pb.go", enumName("API", "State")}, // APIStateRunning
}

func dagName(c *types.Const) string {
	switch kind := c.Type().String(); {
	case strings.HasSuffix(kind, ".Outcome"):
		return "Outcome" + c.Name()
	case strings.HasSuffix(kind, ".Cascade"):
		return c.Name()
	}
	return ""
}

// enumName names the values of a protobuf enum: Mark_MARK_UNDO_FAILED becomes MarkUndoFailed.
func enumName(prefix, enum string) func(*types.Const) string {
	return func(c *types.Const) (name string) {
		if value, isOfEnum := strings.CutPrefix(c.Name(), enum+"_"); isOfEnum {
			name = prefix
			for word := range strings.SplitSeq(value, "_") {
				name += word[:1] + strings.ToLower(word[1:])
			}
		}
		return name
	}
}

// readConstants returns the values of the constants by their names in SQL. It evaluates each file alone and ignores type
// errors, because the packages import generated code, which may not compile yet.
func readConstants(root string) (map[string]int64, error) {
	values := map[string]int64{}
	for _, source := range sources {
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, filepath.Join(root, source.path), nil, 0)
		if err != nil {
			return nil, err
		}
		config := types.Config{Error: func(error) {}}
		checked, _ := config.Check(source.path, positions, []*ast.File{file}, nil)
		for _, name := range checked.Scope().Names() {
			c, isConstant := checked.Scope().Lookup(name).(*types.Const)
			if isConstant && c.Val().Kind() == constant.Int && constantName.MatchString(source.sqlName(c)+"()") {
				values[source.sqlName(c)], _ = constant.Int64Val(c.Val())
			}
		}
	}
	return values, nil
}
