package arch

import (
	"go/ast"
	"go/types"
	"path"
	"regexp"
	"testing"
)

// asksForAbility matches the ways to learn what an engine can do that go around package ability.
var asksForAbility = regexp.MustCompile(`\.Get(KeepsNotes|Together|Revision)\(\)$|[fF]eatures(\(\))?\[.*\]$|^"abilities"$`)

func TestOnePackageTranslatesWhatEnginesCanDo(t *testing.T) {
	// The features of raftsched and of the seat are about the log.
	translators := []string{"./internal/protocol/ability", "./raftsched/...", "./engine/seat"}
	eachHandWrittenFile(t, func(file sourceFile) {
		if !file.isProduct() || contains(translators, "./"+path.Dir(file.path)) {
			return
		}
		for node := range ast.Preorder(file.syntax) {
			switch node.(type) {
			case *ast.CallExpr, *ast.IndexExpr, *ast.BasicLit:
				if asksForAbility.MatchString(types.ExprString(node.(ast.Expr))) {
					t.Errorf("%s: get a level from internal/protocol/ability, and compare it with one of its constants", file.position(node))
				}
			}
		}
	})
}
