package main

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// indexOrder finds the slices that loops fill, and those that are sorted. Any function with "sort" in its name counts.
func (c *checker) indexOrder(file *ast.File) {
	ast.PreorderStack(file, nil, func(node ast.Node, outer []ast.Node) bool {
		call, isCall := node.(*ast.CallExpr)
		if !isCall || len(call.Args) == 0 {
			return true
		}
		if strings.Contains(strings.ToLower(c.calleeName(call)), "sort") {
			for inner := range ast.Preorder(call) {
				if name, isName := inner.(*ast.Ident); isName {
					c.sorted[c.info.Uses[name]] = true
				}
			}
		}
		if slice := c.objectOf(call.Args[0]); slice != nil && c.objectOf(call.Fun) == types.Universe.Lookup("append") {
			for _, around := range outer {
				if loop, isLoop := around.(*ast.RangeStmt); isLoop && !contains(loop, slice.Pos()) {
					c.filledFrom[slice] = append(c.filledFrom[slice], loop.X)
				}
			}
		}
		return true
	})
}

func (c *checker) checkLoop(loop *ast.RangeStmt) {
	if (c.isMap(loop.X) || c.isUnsorted(loop.X, map[types.Object]bool{})) && c.useIn(loop.Body) == makesCall {
		c.report(loop, "map iteration order differs on every replay of a flow, so the calls in this loop get each other's results; loop over slices.Sorted(maps.Keys(m))")
	}
}

// checkOrderOfArguments reports unsorted keys or values that are passed to a call of a flow. A map itself is encoded in sorted order.
func (c *checker) checkOrderOfArguments(call *ast.CallExpr) {
	if c.summaryOfCall(call).Use != makesCall {
		return
	}
	for _, arg := range call.Args {
		if c.isUnsorted(arg, map[types.Object]bool{}) {
			c.report(arg, "map iteration order differs on every replay of a flow, so this argument changes between replays; sort it, as in slices.Sorted(maps.Values(m))")
		}
	}
}

func (c *checker) isMap(expr ast.Expr) bool {
	_, isMap := c.info.TypeOf(expr).Underlying().(*types.Map)
	return isMap
}

// isUnsorted reports whether a value depends on the iteration order of a map. visited has the variables that were already examined.
func (c *checker) isUnsorted(expr ast.Expr, visited map[types.Object]bool) bool {
	anyUnsorted := func(parts ...ast.Expr) bool {
		return slices.ContainsFunc(parts, func(part ast.Expr) bool { return c.isUnsorted(part, visited) })
	}
	switch expr := ast.Unparen(expr).(type) {
	case *ast.Ident:
		variable := c.info.Uses[expr]
		if c.sorted[variable] || visited[variable] {
			return false
		}
		visited[variable] = true
		return slices.ContainsFunc(c.filledFrom[variable], c.isMap) || anyUnsorted(c.filledFrom[variable]...) || anyUnsorted(c.values[variable]...)
	case *ast.CompositeLit:
		return anyUnsorted(expr.Elts...)
	case *ast.KeyValueExpr:
		return anyUnsorted(expr.Value)
	case *ast.UnaryExpr:
		return anyUnsorted(expr.X)
	case *ast.IndexExpr:
		return anyUnsorted(expr.X)
	case *ast.SliceExpr:
		return anyUnsorted(expr.X)
	case *ast.CallExpr:
		switch c.calleeName(expr) {
		case "maps.All", "maps.Keys", "maps.Values":
			return true
		case "slices.All", "slices.AppendSeq", "slices.Chunk", "slices.Clone", "slices.Collect", "slices.Concat", "slices.Values", "strings.Join":
			return anyUnsorted(expr.Args...)
		}
		return c.summaryOfCall(expr).ReturnsUnsorted
	}
	return false
}

// returnsUnsorted reports whether the first result of a function depends on the iteration order of a map.
func (c *checker) returnsUnsorted(body *ast.BlockStmt) (found bool) {
	ast.Inspect(body, func(node ast.Node) bool {
		if statement, isReturn := node.(*ast.ReturnStmt); isReturn && len(statement.Results) > 0 && !c.isSilenced(statement) {
			found = found || c.isUnsorted(statement.Results[0], map[types.Object]bool{})
		}
		_, isLiteral := node.(*ast.FuncLit)
		return !isLiteral
	})
	return found
}
