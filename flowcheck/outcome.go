package main

import "go/ast"

// checkDiscardedOutcome reports a statement that calls Run.Wait and ignores its first result.
func (c *checker) checkDiscardedOutcome(node ast.Node) {
	var discarded ast.Expr
	switch node := node.(type) {
	case *ast.ExprStmt:
		discarded = node.X
	case *ast.AssignStmt:
		if name, isName := node.Lhs[0].(*ast.Ident); isName && name.Name == "_" {
			discarded = node.Rhs[0]
		}
	}
	if call, isCall := discarded.(*ast.CallExpr); isCall && c.calleeName(call) == "heddle.Run.Wait" {
		c.report(call, "the outcome of Wait is discarded, and its error is nil even if the run failed; compare the outcome with heddle.Succeeded")
	}
}
