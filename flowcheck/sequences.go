package main

import (
	"go/ast"
	"go/types"
	"slices"
)

// checkSequences reports the iterators for Then that read from something that their handler closes.
func (c *checker) checkSequences(file *ast.File) {
	ast.PreorderStack(file, nil, func(node ast.Node, outer []ast.Node) bool {
		call, isCall := node.(*ast.CallExpr)
		if !isCall || !slices.Contains([]string{"heddle.Group.AddAll", "heddle.Group.AddSeq"}, c.calleeName(call)) {
			return true
		}
		if !c.comesFromThen(call.Fun, map[types.Object]bool{}) {
			return true
		}
		sources := map[*types.Var]bool{}
		c.collectSources(call.Args[0], sources)
		for _, closed := range c.closedIn(innermostBody(outer)) {
			if sources[closed] {
				c.report(call, "Then reads this iterator after the handler has returned and closed %s, so jobs would be missing; "+
					"open and close %[1]s inside the iterator", closed.Name())
			}
		}
		return true
	})
}

// comesFromThen reports whether a chain of variables and method calls starts with heddle.Then.
func (c *checker) comesFromThen(expr ast.Expr, seen map[types.Object]bool) bool {
	switch expr := ast.Unparen(expr).(type) {
	case *ast.CallExpr:
		return c.calleeName(expr) == "heddle.Then" || c.comesFromThen(expr.Fun, seen)
	case *ast.SelectorExpr:
		return c.comesFromThen(expr.X, seen)
	case *ast.Ident:
		variable := c.info.ObjectOf(expr)
		if !seen[variable] {
			seen[variable] = true
			return slices.ContainsFunc(c.values[variable], func(value ast.Expr) bool { return c.comesFromThen(value, seen) })
		}
	}
	return false
}

// collectSources adds the variables that an iterator uses when it runs, directly or through readers such as a bufio.Scanner.
func (c *checker) collectSources(expr ast.Expr, sources map[*types.Var]bool) {
	if variable := c.variableOf(expr); variable != nil && !sources[variable] {
		sources[variable] = true
		for _, value := range c.values[variable] {
			c.collectSources(value, sources)
		}
	}
	switch expr := ast.Unparen(expr).(type) {
	case *ast.FuncLit:
		for node := range ast.Preorder(expr.Body) {
			if name, isName := node.(*ast.Ident); isName {
				c.collectSources(name, sources)
			}
		}
	case *ast.CallExpr:
		if readsLazily(c.info.TypeOf(expr)) {
			c.collectSources(expr.Fun, sources)
			for _, arg := range expr.Args {
				c.collectSources(arg, sources)
			}
		}
	}
}

// readsLazily reports whether the first result of a call is a function or a reader, rather than data that is already in memory.
func readsLazily(result types.Type) bool {
	if tuple, isTuple := result.(*types.Tuple); isTuple {
		result = tuple.At(0).Type()
	}
	_, isFunction := result.Underlying().(*types.Signature)
	methods := types.NewMethodSet(result)
	return isFunction || slices.ContainsFunc([]string{"Read", "Scan", "Next", "Decode"}, func(name string) bool { return methods.Lookup(nil, name) != nil })
}

// closedIn returns the variables that a function closes in a deferred call or unconditionally. A conditional Close
// usually belongs to an error path, on which the iterator is never read.
func (c *checker) closedIn(body *ast.BlockStmt) (closed []*types.Var) {
	ast.PreorderStack(body, nil, func(node ast.Node, outer []ast.Node) bool {
		isDeferred := slices.ContainsFunc(outer, isNodeOfType[*ast.DeferStmt])
		if method, isSelector := node.(*ast.SelectorExpr); isSelector && method.Sel.Name == "Close" {
			if isDeferred || !slices.ContainsFunc(outer[1:], isNodeOfType[*ast.BlockStmt]) {
				closed = append(closed, c.variableOf(method.X))
			}
		}
		return isDeferred || !isNodeOfType[*ast.FuncLit](node)
	})
	return closed
}

func isNodeOfType[T ast.Node](node ast.Node) bool {
	_, is := node.(T)
	return is
}

// innermostBody returns the body of the last function in a stack of nodes.
func innermostBody(stack []ast.Node) (body *ast.BlockStmt) {
	for _, node := range stack {
		switch function := node.(type) {
		case *ast.FuncDecl:
			body = function.Body
		case *ast.FuncLit:
			body = function.Body
		}
	}
	return body
}
