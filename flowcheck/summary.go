package main

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"

	"golang.org/x/tools/go/types/typeutil"
)

// summary is what the callers of a function have to know of it. It leaves out what happens in its steps.
type summary struct {
	// IsFlowCode is true if the function gets or uses a flow. Its mistakes are then reported in its own body.
	IsFlowCode bool
	Use        flowUse
	// Effect is the first thing that it does which would differ between rounds, unless it is flow code.
	Effect effect
	// Sinces has the first place at which it asks Since for each name.
	Sinces []sincePlace
	// ReturnedSince is the name of the Since whose answer it only hands on. Each call of it is then a place of that Since.
	ReturnedSince string
	// ReturnsUnsorted is true if its first result has the keys or values of a map in random order.
	ReturnsUnsorted bool
	// SetsReceiver is true of a method that assigns to a part of its receiver.
	SetsReceiver bool
	// StepParams are the indexes of the parameters that it calls only inside a step.
	StepParams []int
}

// AFact implements analysis.Fact.
func (*summary) AFact() {}

// flowUse is how much a piece of code does with a flow. Each value includes those before it.
type flowUse int

const (
	usesNoFlow flowUse = iota
	// usesFlow reads an answer, replies, or sets what others see. The order of that does not matter.
	usesFlow
	// makesCall makes a call, which finds its answer by its name and its order.
	makesCall
)

// effect is a function that reads or changes the world.
type effect struct {
	// Function is the name of that function, or empty if no effect was found.
	Function string
	// Harm completes the sentence, and names the way out.
	Harm string
}

type sincePlace struct{ Name, Place string }

// summaryOfCall returns the summary of the function that a call calls.
func (c *checker) summaryOfCall(call *ast.CallExpr) *summary {
	callee := typeutil.Callee(c.info, call)
	if literal, isLiteral := ast.Unparen(call.Fun).(*ast.FuncLit); isLiteral {
		return &summary{Use: c.summaryOfBody(literal).Use} // its body is checked with the enclosing function
	}
	if literal := c.closures[callee]; callee != nil && literal != nil {
		if callee.Parent() == c.pass.Pkg.Scope() || takesFlow(c.signatureOf(literal)) {
			return c.summaryOfBody(literal)
		}
		return &summary{Use: c.summaryOfBody(literal).Use}
	}
	function, isFunction := callee.(*types.Func)
	if !isFunction {
		return summaryOfSignature(types.ExprString(call.Fun), c.signatureOf(call.Fun))
	}
	return c.summaryOfFunction(function)
}

func (c *checker) summaryOfFunction(function *types.Func) *summary {
	function = function.Origin()
	if declaration := c.declarations[function]; declaration != nil {
		return c.summaryOfBody(declaration)
	}
	if imported := new(summary); function.Pkg() != nil && c.pass.ImportObjectFact(function, imported) {
		return imported
	}
	return summaryOfLibrary(function)
}

// signatureOf returns the signature of an expression, or nil if it is not a function.
func (c *checker) signatureOf(expr ast.Expr) *types.Signature {
	typed := c.info.Types[expr]
	if typed.Type == nil || typed.IsType() {
		return nil
	}
	signature, _ := typed.Type.Underlying().(*types.Signature)
	return signature
}

// partsOf takes the declaration or the literal of a function.
func (c *checker) partsOf(function ast.Node) (*types.Signature, *ast.BlockStmt) {
	if literal, isLiteral := function.(*ast.FuncLit); isLiteral {
		return c.signatureOf(literal), literal.Body
	}
	declaration := function.(*ast.FuncDecl)
	return c.info.Defs[declaration.Name].Type().(*types.Signature), declaration.Body
}

// summaryOfBody takes the declaration or the literal of a function. In a recursion, it returns what is known so far.
func (c *checker) summaryOfBody(function ast.Node) *summary {
	if known := c.summaries[function]; known != nil {
		return known
	}
	signature, body := c.partsOf(function)
	s := &summary{IsFlowCode: takesFlow(signature)}
	c.summaries[function] = s
	usedOutsideSteps := map[types.Object]bool{}
	c.walkOutsideSteps(body, nil, func(node ast.Node) {
		switch node := node.(type) {
		case *ast.Ident:
			usedOutsideSteps[c.info.Uses[node]] = true
		case *ast.CallExpr:
			c.addCall(s, node)
		}
	})
	if s.IsFlowCode {
		s.Effect = effect{}
	}
	s.ReturnedSince = c.returnedSince(body)
	s.ReturnsUnsorted = c.returnsUnsorted(body)
	if receiver := signature.Recv(); receiver != nil {
		_, isPointer := receiver.Type().(*types.Pointer)
		isOfReceiver := func(target ast.Expr) bool { return c.variableOf(target) == receiver && !c.isSilenced(target) }
		s.SetsReceiver = isPointer && slices.ContainsFunc(assignedIn(body), isOfReceiver)
	}
	for i, param := range slices.Collect(signature.Params().Variables()) {
		if _, isFunction := param.Type().Underlying().(*types.Signature); isFunction && s.IsFlowCode && !usedOutsideSteps[param] {
			s.StepParams = append(s.StepParams, i)
		}
	}
	return s
}

// addCall adds what a call does to the summary of the function that makes it.
func (c *checker) addCall(s *summary, call *ast.CallExpr) {
	callee := c.summaryOfCall(call)
	s.Use = max(s.Use, callee.Use)
	s.IsFlowCode = s.IsFlowCode || callee.IsFlowCode || callee.Use > usesNoFlow
	if c.isSilenced(call) {
		return
	}
	if s.Effect.Function == "" {
		s.Effect = callee.Effect
	}
	for _, since := range c.sincesOf(call) {
		if !slices.ContainsFunc(s.Sinces, func(known sincePlace) bool { return known.Name == since.Name }) {
			s.Sinces = append(s.Sinces, since)
		}
	}
}

// walkOutsideSteps visits the nodes that a round runs each time. So it leaves out steps, and the functions of other flows.
// onStep, which may be nil, gets each step.
func (c *checker) walkOutsideSteps(root ast.Node, onStep func(*ast.FuncLit), visit func(ast.Node)) {
	passedAsStep := map[ast.Node]bool{}
	ast.Inspect(root, func(node ast.Node) bool {
		literal, isLiteral := node.(*ast.FuncLit)
		if node == nil || isLiteral && takesFlow(c.signatureOf(literal)) {
			return false
		}
		if passedAsStep[node] || c.stepHelpers[literal] || isLiteral && takesContext(c.signatureOf(literal)) {
			if isLiteral && onStep != nil {
				onStep(literal)
			}
			return false
		}
		if call, isCall := node.(*ast.CallExpr); isCall {
			for _, i := range c.summaryOfCall(call).StepParams {
				if i < len(call.Args) {
					passedAsStep[call.Args[i]] = true
				}
			}
		}
		visit(node)
		return true
	})
}

// sincesOf returns the places at which a call asks Since, by itself or in the function that it calls.
func (c *checker) sincesOf(call *ast.CallExpr) []sincePlace {
	name := c.sinceAnswered(call)
	if name == "" {
		return c.summaryOfCall(call).Sinces
	}
	at := c.pass.Fset.Position(call.Pos())
	return []sincePlace{{name, fmt.Sprintf("%s:%d:%d", filepath.Base(at.Filename), at.Line, at.Column)}}
}

// sinceAnswered returns the name of the Since whose answer a call returns. It is empty if there is none, or if the name is not a constant.
func (c *checker) sinceAnswered(call *ast.CallExpr) string {
	function, isFunction := typeutil.Callee(c.info, call).(*types.Func)
	if !isFunction || !isSDK(function.Pkg()) || nameOf(function) != "Flow.Since" {
		return c.summaryOfCall(call).ReturnedSince
	}
	if name := c.info.Types[call.Args[len(call.Args)-1]].Value; name != nil {
		return constant.StringVal(name)
	}
	return ""
}

// returnedSince returns the name of the Since in a body such as { return f.Since("v2") }, or "".
func (c *checker) returnedSince(body *ast.BlockStmt) string {
	if len(body.List) != 1 {
		return ""
	}
	statement, isReturn := body.List[0].(*ast.ReturnStmt)
	if !isReturn || len(statement.Results) != 1 {
		return ""
	}
	result := statement.Results[0]
	if negation, isUnary := result.(*ast.UnaryExpr); isUnary && negation.Op == token.NOT {
		result = negation.X
	}
	if call, isCall := result.(*ast.CallExpr); isCall {
		return c.sinceAnswered(call)
	}
	return ""
}
