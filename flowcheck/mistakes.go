package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/types/typeutil"
)

// checkFlowCode reports the mistakes in the declaration or the literal of a function that runs in each round.
func (c *checker) checkFlowCode(function ast.Node) {
	_, body := c.partsOf(function)
	firstSinces := map[string]string{}
	onStep := func(step *ast.FuncLit) { c.checkStep(step, function) }
	c.walkOutsideSteps(body, onStep, func(node ast.Node) {
		switch node := node.(type) {
		case *ast.CallExpr:
			c.checkEffect(node)
			c.checkSince(node, firstSinces)
			c.checkMethodsAsSteps(node, function)
			c.checkOrderOfArguments(node)
			c.checkGoroutineOfGroup(node)
		case *ast.GoStmt:
			c.report(node, startsGoroutine)
		case *ast.BlockStmt:
			c.checkUndos(node.List, body)
		case *ast.CaseClause:
			c.checkUndos(node.Body, body)
		case *ast.RangeStmt:
			c.checkLoop(node)
		case *ast.DeferStmt:
			c.checkDefer(node)
		case *ast.ExprStmt:
			c.checkDropped(node.X)
		case *ast.AssignStmt:
			for i, value := range node.Rhs {
				if name, isName := node.Lhs[i].(*ast.Ident); isName && name.Name == "_" {
					c.checkDropped(value)
				}
			}
		}
	})
}

func (c *checker) checkEffect(call *ast.CallExpr) {
	found := c.summaryOfCall(call).Effect
	if found.Function == "" {
		return
	}
	callee := typeutil.Callee(c.info, call)
	if callee == nil || strings.HasSuffix("."+found.Function, "."+callee.Name()) {
		c.report(call, "%s %s", found.Function, found.Harm)
		return
	}
	c.report(call, "%s calls %s, which %s", callee.Name(), found.Function, found.Harm)
}

// checkSince reports a name that Since has been asked for in another place. firstPlaces has those places, by name.
func (c *checker) checkSince(call *ast.CallExpr, firstPlaces map[string]string) {
	for _, since := range c.sincesOf(call) {
		first, isRepeated := firstPlaces[since.Name]
		if !isRepeated {
			firstPlaces[since.Name] = since.Place
		} else if first != since.Place {
			c.report(call, "f.Since(%q) is also called at %s, so a flow that waits between the two calls can take both branches; call it once, and keep its result in a variable", since.Name, first)
		}
	}
}

// useIn returns the most that the code below a node does with a flow.
func (c *checker) useIn(root ast.Node) (use flowUse) {
	c.walkOutsideSteps(root, nil, func(node ast.Node) {
		if call, isCall := node.(*ast.CallExpr); isCall {
			use = max(use, c.summaryOfCall(call).Use)
		}
	})
	return use
}

const startsGoroutine = "a goroutine runs in a different order on every replay, and must not use the flow; " +
	"call Start for each child job and then Get for each result, or move the goroutine into a step"

func (c *checker) checkGoroutineOfGroup(call *ast.CallExpr) {
	switch c.calleeName(call) {
	case "sync.WaitGroup.Go", "errgroup.Group.Go", "errgroup.Group.TryGo":
		c.report(call, startsGoroutine)
	}
}

// calleeName returns a name such as "maps.Keys" or "heddle.Flow.Undo". It is empty unless a declared function is called.
func (c *checker) calleeName(call *ast.CallExpr) string {
	function, isFunction := typeutil.Callee(c.info, call).(*types.Func)
	if !isFunction || function.Pkg() == nil {
		return ""
	}
	return function.Pkg().Name() + "." + nameOf(function)
}

// objectOf returns what a name such as sell or shop.Sell refers to. It is nil for other expressions.
func (c *checker) objectOf(expr ast.Expr) types.Object {
	switch expr := ast.Unparen(expr).(type) {
	case *ast.Ident:
		return c.info.ObjectOf(expr)
	case *ast.SelectorExpr:
		return c.info.ObjectOf(expr.Sel)
	}
	return nil
}

func (c *checker) checkDefer(statement *ast.DeferStmt) {
	if c.useIn(statement.Call) > usesNoFlow {
		c.report(statement, "a deferred call is not made if the flow is cancelled; "+
			"instead of defer, register the cleanup with f.Undo, and also run it before the flow function returns nil")
	}
	onlySet := assignedIn(statement)
	for node := range ast.Preorder(statement) {
		if name, isName := node.(*ast.Ident); isName && !slices.Contains(onlySet, ast.Expr(name)) && c.isNamedErrorOutside(name, statement) {
			c.report(statement, "a deferred function sees a nil %s whenever the flow waits or is cancelled, as if the flow had succeeded, because waiting and cancellation both exit the flow function; handle failures in f.Undo", name.Name)
		}
	}
}

// isNamedErrorOutside reports whether a name is the error result of a function around a statement.
func (c *checker) isNamedErrorOutside(name *ast.Ident, statement ast.Stmt) bool {
	variable, isVariable := c.info.Uses[name].(*types.Var)
	if !isVariable || variable.Kind() != types.ResultVar || contains(statement, variable.Pos()) {
		return false
	}
	return types.Identical(variable.Type(), types.Universe.Lookup("error").Type())
}

func (c *checker) checkDropped(expr ast.Expr) {
	call, isCall := ast.Unparen(expr).(*ast.CallExpr)
	if !isCall {
		return
	}
	if isType(c.info.TypeOf(call), sdkPath, "Future") {
		c.report(call, "this Future is discarded, so the flow succeeds even if the call fails; call Get, and handle the error")
	}
	if function, isFunction := typeutil.Callee(c.info, call).(*types.Func); isFunction && isSDK(function.Pkg()) && strings.HasPrefix(nameOf(function), "FlowKind.Again") {
		c.report(call, "%s has no effect unless the flow function returns it", function.Name())
	}
}

// checkStep reports the variables of a function that one of its steps sets.
func (c *checker) checkStep(step *ast.FuncLit, function ast.Node) {
	targets := assignedIn(step)
	for node := range ast.Preorder(step) {
		address, isUnary := node.(*ast.UnaryExpr)
		if isUnary && address.Op == token.AND && c.isFirstSetIn(step, c.variableOf(address.X), function) { // as in row.Scan(&total)
			targets = append(targets, address.X)
		}
	}
	for _, target := range targets {
		if variable := c.variableOf(target); variable != nil && !contains(step, variable.Pos()) {
			c.reportIfSetByStep(target, function)
		}
	}
}

// checkMethodsAsSteps is checkStep for the arguments of a call such as heddle.DoStep(f, "load", order.load).
func (c *checker) checkMethodsAsSteps(call *ast.CallExpr, function ast.Node) {
	for _, arg := range call.Args {
		selector, isSelector := arg.(*ast.SelectorExpr)
		if !isSelector || !takesContext(c.signatureOf(selector)) {
			continue
		}
		if method, isMethod := c.info.Uses[selector.Sel].(*types.Func); isMethod && c.summaryOfFunction(method).SetsReceiver {
			c.reportIfSetByStep(selector.X, function)
		}
	}
}

// reportIfSetByStep takes what a step sets, and reports it if it belongs to a variable of the function.
func (c *checker) reportIfSetByStep(target ast.Expr, function ast.Node) {
	if variable := c.variableOf(target); variable != nil && contains(function, variable.Pos()) {
		c.report(target, "replays of a flow skip this step, so %s loses the value that the step assigns; return the value from heddle.RunStep", variable.Name())
	}
}

// assignedIn returns the expressions to which the code below a node assigns.
func assignedIn(root ast.Node) (targets []ast.Expr) {
	for node := range ast.Preorder(root) {
		switch node := node.(type) {
		case *ast.AssignStmt:
			targets = append(targets, node.Lhs...)
		case *ast.IncDecStmt:
			targets = append(targets, node.X)
		}
	}
	return targets
}

// variableOf returns the variable that an expression starts with, such as order in order.Items[0], or nil.
func (c *checker) variableOf(expr ast.Expr) *types.Var {
	switch expr := ast.Unparen(expr).(type) {
	case *ast.Ident:
		variable, _ := c.info.Uses[expr].(*types.Var)
		return variable
	case *ast.SelectorExpr:
		return c.variableOf(expr.X)
	case *ast.IndexExpr:
		return c.variableOf(expr.X)
	case *ast.StarExpr:
		return c.variableOf(expr.X)
	}
	return nil
}

// isFirstSetIn reports whether a variable is declared without a value, and is first used in a step. The variable may be nil.
func (c *checker) isFirstSetIn(step *ast.FuncLit, variable *types.Var, function ast.Node) bool {
	if variable == nil {
		return false
	}
	isEmpty := false
	for node := range ast.Preorder(function) {
		switch node := node.(type) {
		case *ast.ValueSpec:
			isEmpty = isEmpty || contains(node, variable.Pos()) && len(node.Values) == 0
		case *ast.Ident:
			if c.info.Uses[node] == variable {
				return isEmpty && contains(step, node.Pos())
			}
		}
	}
	return false
}

func contains(node ast.Node, at token.Pos) bool { return node.Pos() <= at && at < node.End() }
