package main

import (
	"go/ast"
	"go/constant"
	"go/types"
	"slices"
	"strings"
)

// versionedKind describes a variable that holds a versioned flow kind.
type versionedKind struct {
	// Known has the names that were passed to Versioned.
	Known []string
}

// AFact implements analysis.Fact.
func (*versionedKind) AFact() {}

func (c *checker) exportVersionedKinds() {
	for variable, values := range c.values {
		if variable.Exported() && variable.Parent() == c.pass.Pkg.Scope() && len(values) == 1 {
			if kind, _ := c.versionedKindOf(values[0]); kind != nil {
				c.pass.ExportObjectFact(variable, kind)
			}
		}
	}
}

// checkIfRegistration checks a node if it registers the function of a versioned flow kind, which must list each name of Since.
func (c *checker) checkIfRegistration(node ast.Node) {
	call, isCall := node.(*ast.CallExpr)
	if !isCall || len(call.Args) != 2 || !slices.Contains([]string{"heddle.FlowKind.Do", "heddle.FlowKind.Handle"}, c.calleeName(call)) {
		return
	}
	kind, _ := c.versionedKindOf(receiverOf(call))
	if kind == nil {
		return
	}
	for _, since := range c.sincesOfValue(call.Args[1]) {
		if !slices.Contains(kind.Known, since.Name) {
			c.report(call, "f.Since(%q) at %s is not listed by this kind, so flows get stuck at that line; add the name to the arguments of Versioned in the flow kind's declaration", since.Name, since.Place)
		}
	}
}

// sincesOfValue returns the places at which a function value calls Since, if its body is known.
func (c *checker) sincesOfValue(value ast.Expr) []sincePlace {
	if literal, isLiteral := ast.Unparen(value).(*ast.FuncLit); isLiteral {
		return c.summaryOfBody(literal).Sinces
	}
	switch object := c.objectOf(value).(type) {
	case *types.Func:
		return c.summaryOfFunction(object).Sinces
	case *types.Var:
		if literal := c.closures[object]; literal != nil && len(c.values[object]) == 1 {
			return c.summaryOfBody(literal).Sinces
		}
	}
	return nil
}

// versionedKindOf traces an expression back to NewFlowKind. The kind is nil unless it is versioned. isTraced is false, and the
// kind is nil, if its origin is not visible or a name is not a constant. path has the variables that lead to the expression.
func (c *checker) versionedKindOf(expr ast.Expr, path ...types.Object) (kind *versionedKind, isTraced bool) {
	if variable, isVariable := c.objectOf(expr).(*types.Var); isVariable {
		if imported := new(versionedKind); c.pass.ImportObjectFact(variable, imported) {
			return imported, true
		}
		if len(c.values[variable]) != 1 || slices.Contains(path, types.Object(variable)) {
			return nil, false
		}
		return c.versionedKindOf(c.values[variable][0], append(path, variable)...)
	}
	call, isCall := ast.Unparen(expr).(*ast.CallExpr)
	if !isCall {
		return nil, false
	}
	method, isMethod := strings.CutPrefix(c.calleeName(call), "heddle.FlowKind.")
	if !isMethod {
		return nil, c.calleeName(call) == "heddle.NewFlowKind"
	}
	kind, isTraced = c.versionedKindOf(receiverOf(call), path...)
	if !isTraced || method != "Versioned" {
		return kind, isTraced
	}
	extended := &versionedKind{}
	if kind != nil {
		extended.Known = slices.Clone(kind.Known)
	}
	for _, arg := range call.Args {
		name := c.info.Types[arg].Value
		if name == nil {
			return nil, false
		}
		extended.Known = append(extended.Known, constant.StringVal(name))
	}
	return extended, true
}

// receiverOf returns the receiver in the call of a method, or nil.
func receiverOf(call *ast.CallExpr) ast.Expr {
	if selector, isSelector := ast.Unparen(call.Fun).(*ast.SelectorExpr); isSelector {
		return selector.X
	}
	return nil
}
