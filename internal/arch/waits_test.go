package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"iter"
	"path"
	"slices"
	"strings"
	"testing"
)

// loopsThatAreNoWaits names the files, or single functions in them, whose loops only look like polling.
var loopsThatAreNoWaits = map[string]string{
	"internal/test/await/await.go": "it is the one loop that all others use",

	"raftsched/ring_worker_test.go": "it simulates a worker, which repeats its calls",
	"raftsched/ring_test.go End":    "it simulates the engine, which repeats a write",
	"raftsched/world_test.go End":   "it simulates the engine, which repeats a write",
	"raftsched/simnet_test.go Dial": "it simulates TCP, which repeats its first packet",

	"engine/lead/loop_test.go TestLongWorkIsNoTrouble":         "it simulates work in many parts",
	"raftsched/fault_cluster_test.go TestSilentDatabaseForAll": "it sends heartbeats for a minute",
	"raftsched/node_test.go TestSilentAttemptEnds":             "it sends heartbeats while it waits on a channel",
	"sdk/sdkpgx/unique_test.go TestHundredCallersOneRun":       "it submits jobs for a fixed time",
}

// A loop of its own has a limit of its own, which is too short for a busy machine or is missing.
func TestTestsPollOnlyWithAwait(t *testing.T) {
	used := map[string]bool{}
	eachTestFunction(t, func(file sourceFile, function *ast.FuncDecl) {
		for node := range ast.Preorder(function) {
			if !isPollingLoop(node) {
				continue
			}
			name := file.path
			if loopsThatAreNoWaits[name] == "" {
				name += " " + function.Name.Name
			}
			used[name] = true
			if loopsThatAreNoWaits[name] == "" {
				t.Errorf("%s: a loop in %s pauses until a condition holds; use internal/test/await", file.position(node), function.Name.Name)
			}
		}
	})
	for name := range loopsThatAreNoWaits {
		if !used[name] {
			t.Errorf("%s no longer has such a loop; remove it from loopsThatAreNoWaits", name)
		}
	}
}

// isPollingLoop reports whether a node is a loop that both pauses and ends on a condition. A count, an error
// and the end of a context are no such conditions.
func isPollingLoop(loop ast.Node) bool {
	var pauses, endsOnCondition bool
	switch loop := loop.(type) {
	case *ast.ForStmt:
		endsOnCondition = loop.Cond != nil && !isCounter(loop.Post) && !strings.HasSuffix(types.ExprString(loop.Cond), ".Err() == nil")
	case *ast.RangeStmt:
		pauses = isClockChannel(loop.X)
	default:
		return false
	}
	for node := range nodesOf(loop) {
		pauses = pauses || isPause(node)
		if branch, ok := node.(*ast.IfStmt); ok && !strings.HasPrefix(types.ExprString(branch.Cond), "err != nil") {
			endsOnCondition = endsOnCondition || slices.ContainsFunc(branch.Body.List, leavesLoop)
		}
	}
	return pauses && endsOnCondition
}

func isCounter(post ast.Stmt) bool {
	_, ok := post.(*ast.IncDecStmt)
	return ok
}

func leavesLoop(statement ast.Stmt) bool {
	_, returns := statement.(*ast.ReturnStmt)
	branch, ok := statement.(*ast.BranchStmt)
	return returns || ok && branch.Tok == token.BREAK
}

// isPause reports whether a node only lets time pass. A case of a select that does something after the time is a limit.
func isPause(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.CommClause:
		return receivesFromClock(node.Comm) && (len(node.Body) == 0 || isContinue(node.Body[0]))
	case *ast.BlockStmt:
		return slices.ContainsFunc(node.List, receivesFromClock)
	case *ast.ForStmt:
		return receivesFromClock(node.Post)
	}
	return isCallOf(node, "time.Sleep", "runtime.Gosched", "pace.Sleep", "pace.Wait")
}

func isContinue(statement ast.Stmt) bool {
	branch, ok := statement.(*ast.BranchStmt)
	return ok && branch.Tok == token.CONTINUE
}

func receivesFromClock(statement ast.Stmt) bool {
	expression, ok := statement.(*ast.ExprStmt)
	if !ok {
		return false
	}
	receive, ok := expression.X.(*ast.UnaryExpr)
	return ok && receive.Op == token.ARROW && isClockChannel(receive.X)
}

// isClockChannel goes by the usual names, because these tests do not load types.
func isClockChannel(channel ast.Expr) bool {
	name := types.ExprString(channel)
	return isCallOf(channel, "time.After", "time.Tick") || strings.HasSuffix(name, ".C") || strings.HasPrefix(name, "tick")
}

// A parallel test waits for its turn, for minutes on a busy machine. A limit that has begun before then runs out meanwhile.
func TestNoClockRunsWhileATestWaitsForItsTurn(t *testing.T) {
	// These have the helpers that call Parallel, and those that return a context with a limit, each after its directory.
	waitsForTurn, returnsDeadline := map[string]bool{}, map[string]bool{}
	eachTestFunction(t, func(file sourceFile, function *ast.FuncDecl) {
		name := path.Dir(file.path) + " " + function.Name.Name
		returnsContext := function.Type.Results != nil && types.ExprString(function.Type.Results.List[0].Type) == "context.Context"
		for node := range nodesOf(function) {
			waitsForTurn[name] = waitsForTurn[name] || isCallOfParallel(node)
			returnsDeadline[name] = returnsDeadline[name] || returnsContext && startsClock(node)
		}
	})
	eachTestFunction(t, func(file sourceFile, function *ast.FuncDecl) {
		callsOneOf := func(helpers map[string]bool, node ast.Node) bool {
			call, ok := node.(*ast.CallExpr)
			return ok && helpers[path.Dir(file.path)+" "+types.ExprString(call.Fun)]
		}
		for scope := range ast.Preorder(function) {
			if _, isLiteral := scope.(*ast.FuncLit); !isLiteral && scope != function {
				continue
			}
			lastTurn := token.NoPos
			for node := range ast.Preorder(scope) {
				if isCallOfParallel(node) || callsOneOf(waitsForTurn, node) {
					lastTurn = node.Pos()
				}
			}
			for node := range nodesOf(scope) {
				if node.Pos() < lastTurn && (startsClock(node) || callsOneOf(returnsDeadline, node)) {
					t.Errorf("%s: this time runs while the test or its subtests wait in Parallel; move it behind that call", file.position(node))
				}
			}
		}
	})
}

func startsClock(node ast.Node) bool {
	return isCallOf(node, "time.Now", "time.After", "time.AfterFunc", "time.NewTimer",
		"context.WithTimeout", "context.WithTimeoutCause", "context.WithDeadline", "context.WithDeadlineCause")
}

func isCallOfParallel(node ast.Node) bool { return isCallOf(node, "t.Parallel") }

func isCallOf(node ast.Node, functions ...string) bool {
	call, ok := node.(*ast.CallExpr)
	return ok && slices.Contains(functions, types.ExprString(call.Fun))
}

// nodesOf yields a node and those in it, except the function literals in it, which run at another time.
func nodesOf(root ast.Node) iter.Seq[ast.Node] {
	return func(yield func(ast.Node) bool) {
		wantsMore := true
		ast.Inspect(root, func(node ast.Node) bool {
			if _, isLiteral := node.(*ast.FuncLit); node == nil || isLiteral && node != root {
				return false
			}
			wantsMore = wantsMore && yield(node)
			return wantsMore
		})
	}
}

// eachTestFunction calls check for the functions of all test files, and of their helpers.
func eachTestFunction(t *testing.T, check func(sourceFile, *ast.FuncDecl)) {
	t.Helper()
	eachHandWrittenFile(t, func(file sourceFile) {
		if !strings.HasSuffix(file.path, "_test.go") && !isTestCode(file.path) {
			return
		}
		for _, declaration := range file.syntax.Decls {
			if function, ok := declaration.(*ast.FuncDecl); ok {
				check(file, function)
			}
		}
	})
}

// isTestCode reports whether a path is in one of the directories that only have tests and their helpers.
func isTestCode(file string) bool {
	return strings.HasPrefix(file, "internal/test/") || strings.HasPrefix(file, "test/")
}
