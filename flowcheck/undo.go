package main

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

const undoMethod = "heddle.Flow.Undo"

// awaitedWork lists the functions that do work and wait for it. A child flow is not among them, since it undoes its own work if it is interrupted.
var awaitedWork = []string{"heddle.Kind.Run", "heddle.Kind.Map", "heddle.Kind.MapN", "heddle.RunStep", "heddle.DoStep"}

// checkUndos reports each Undo among some statements that seems to belong to the work above it. body is that of their function.
func (c *checker) checkUndos(statements []ast.Stmt, body *ast.BlockStmt) {
	var work *ast.CallExpr
	var result types.Object
	for _, statement := range statements {
		switch call, variable := c.callOf(statement); {
		case call == nil:
		case slices.Contains(awaitedWork, c.calleeName(call)):
			work, result = call, variable
		case c.calleeName(call) == undoMethod:
			if work != nil && c.undoesWorkAbove(call, work, result, body) {
				c.report(call, "this Undo comes after %s, so the undo function is not registered if a cancellation or a crash interrupts that call; "+
					"move the Undo above the call, and identify the work to undo by an ID that you choose in advance",
					types.ExprString(work.Fun))
			}
			work = nil
		case strings.HasPrefix(c.calleeName(call), "heddle.FlowKind."), c.calleeName(call) == "heddle.Kind.Start", c.calleeName(call) == "heddle.Flow.Batch":
			work = nil // an Undo may follow these
		}
	}
}

// callOf returns the call with which a statement begins, and the variable that gets its result, apart from the error. Either may be nil.
func (c *checker) callOf(statement ast.Stmt) (call *ast.CallExpr, result types.Object) {
	switch statement := statement.(type) {
	case *ast.IfStmt:
		return c.callOf(statement.Init)
	case *ast.ExprStmt:
		call, _ = statement.X.(*ast.CallExpr)
	case *ast.AssignStmt:
		call, _ = statement.Rhs[0].(*ast.CallExpr)
		if len(statement.Lhs) < 2 {
			return call, nil
		}
		if variable := c.variableOf(statement.Lhs[0]); variable != nil {
			return call, variable
		}
		result = c.objectOf(statement.Lhs[0])
	}
	return call, result
}

// undoesWorkAbove infers which call an Undo belongs to, since the code does not say. It belongs to the work above it if no
// call follows. Otherwise, work whose result the function goes on to use is taken for a preparation, such as making an id.
// Other work counts if the undo function reads its result, or if no earlier Undo can cover it.
func (c *checker) undoesWorkAbove(undo, work *ast.CallExpr, result types.Object, body *ast.BlockStmt) bool {
	var hasEarlierUndo, hasLaterCall, undoReadsResult, isPreparation bool
	ast.PreorderStack(body, nil, func(node ast.Node, outer []ast.Node) bool {
		switch node := node.(type) {
		case *ast.CallExpr:
			if node != undo && c.calleeName(node) == undoMethod {
				hasEarlierUndo = hasEarlierUndo || node.Pos() < undo.Pos()
				return false
			}
			hasLaterCall = hasLaterCall || node.Pos() > undo.End() && c.summaryOfCall(node).Use == makesCall
		case *ast.Ident:
			_, isReturned := outer[len(outer)-1].(*ast.ReturnStmt)
			if result != nil && c.info.Uses[node] == result && node.Pos() > work.End() && !isReturned {
				undoReadsResult = undoReadsResult || contains(undo, node.Pos())
				isPreparation = isPreparation || !contains(undo, node.Pos())
			}
		}
		return true
	})
	return !hasLaterCall || !isPreparation && (undoReadsResult || !hasEarlierUndo)
}
