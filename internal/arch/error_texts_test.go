package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"path"
	"regexp"
	"strings"
	"testing"
)

// mayReadErrorTexts has the files that may search the text of an error, each with its reason.
var mayReadErrorTexts = map[string]string{
	// Other programs and libraries give these errors no code.
	"cmd/internal/cli/dial/error.go":     "net/http and proxies",
	"cmd/internal/workfile/source.go":    "the parser of YAML",
	"engine/api/errors.go":               "Connect",
	"internal/schedule/cron/field.go":    "the parser of cron expressions",
	"internal/postgres/dsn/pooler.go":    "connection poolers",
	"internal/network/port/identity.go":  "TLS",
	"internal/postgres/sqlstate/find.go": "Postgres has one code for several refusals of a login",
	"raftsched/bond.go":                  "Raft",
	"internal/network/dialer/broken.go":  "HTTP/2",

	// These depend on no wording of an error.
	"cmd/heddle/export_marks.go":      "it reads a column of an export",
	"engine/api/approvals.go":         "it shortens the name before a person's reason",
	"engine/model/plan.go":            "it removes the text of a sentinel",
	"engine/views/workflow_cause.go":  "it looks for one error of the user's in another",
	"sdk/flow_calls.go":               "it looks for one error of the user's in another",
	"sdk/internal/callerr/callerr.go": "it removes an index from the name of a field",
	"sdk/workflow.go":                 "it recognizes the result of errors.Join",
}

var (
	// errorText matches the expressions that usually give the text of an error.
	errorText = regexp.MustCompile(`\.(Error|GetError|Message)\(\)$|\.(Error|Message|Refusal)$|^(message|errorText)$`)
	// textSearch matches the functions that look for words in their first argument.
	textSearch = regexp.MustCompile(`^strings\.(Contains|HasPrefix|HasSuffix|Index|Cut|CutPrefix|CutSuffix)$|\.(MatchString|FindString\w*)$`)
)

// Somebody will reword an error without knowing that a decision rests on it.
func TestNoDecisionRestsOnTheTextOfAnError(t *testing.T) {
	unused := maps.Clone(mayReadErrorTexts)
	eachHandWrittenFile(t, func(file sourceFile) {
		if !file.isProduct() || path.Dir(file.path) == "internal/protocol/errtext" {
			return
		}
		for _, search := range searchesInErrorTexts(file.syntax) {
			delete(unused, file.path)
			if mayReadErrorTexts[file.path] == "" {
				t.Errorf("%s: this reads the text of an error; use a field, errors.Is or a code, or internal/protocol/errtext for the errors of released programs", file.position(search))
			}
		}
	})
	for file := range unused {
		t.Errorf("%s no longer reads the text of an error; remove it from mayReadErrorTexts", file)
	}
}

// searchesInErrorTexts returns where a file searches the text of an error, or compares it with words. Cutting off the
// first line does not count.
func searchesInErrorTexts(file *ast.File) (searches []ast.Node) {
	var copies map[string]bool // the variables of the current function that have such a text
	isText := func(e ast.Expr) bool {
		return errorText.MatchString(types.ExprString(e)) || copies[types.ExprString(e)]
	}
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.FuncDecl:
			copies = map[string]bool{}
		case *ast.AssignStmt:
			if copies != nil && node.Tok == token.DEFINE && len(node.Lhs) == 1 && isText(node.Rhs[0]) {
				copies[types.ExprString(node.Lhs[0])] = true
			}
		case *ast.CallExpr:
			if textSearch.MatchString(types.ExprString(node.Fun)) && isText(node.Args[0]) && types.ExprString(node.Args[len(node.Args)-1]) != `"\n"` {
				searches = append(searches, node)
			}
		case *ast.BinaryExpr:
			other := types.ExprString(node.Y)
			isWords := strings.HasPrefix(other, `"`) && other != `""` || strings.HasSuffix(other, ".Error()") && strings.Contains(other, "Err")
			if (node.Op == token.EQL || node.Op == token.NEQ) && isText(node.X) && isWords {
				searches = append(searches, node)
			}
		}
	}
	return searches
}

// isProduct reports whether a file is part of what users run, as opposed to tests, tools and examples.
func (f sourceFile) isProduct() bool {
	others := []string{"./internal/test/...", "./test/...", "./bench/...", "./examples/...", "./tools/...", "./flowcheck/..."}
	return !strings.HasSuffix(f.path, "_test.go") && !contains(others, "./"+path.Dir(f.path))
}
