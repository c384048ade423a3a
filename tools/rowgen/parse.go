package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
)

// query is what sqlc's output says about a query with :many.
type query struct {
	constant string // the name of the constant that has its SQL
	columns  []column
}

type column struct {
	name     string // as an exported Go name
	goType   string // without the pointer that sqlc uses for NULL
	nullable bool
}

func newColumn(name string, goType ast.Expr) column {
	if name == "id" {
		name = "ID"
	}
	plainType, nullable := strings.CutPrefix(types.ExprString(goType), "*")
	return column{name: strings.ToUpper(name[:1]) + name[1:], goType: plainType, nullable: nullable}
}

// sameAs reports whether one accessor can read both columns.
func (c column) sameAs(other column) bool { return c.name == other.name && c.goType == other.goType }

func (c column) String() string { return c.name + ":" + c.goType }

// parseQueries returns the queries with :many that sqlc has compiled into dir, by name.
func parseQueries(dir string) (map[string]query, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.sql.go"))
	if err != nil {
		return nil, err
	}
	paths = append(paths, filepath.Join(dir, "models.go"))
	structs := map[string]*ast.StructType{}
	var methods []*ast.FuncDecl
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.FuncDecl:
				methods = append(methods, node)
			case *ast.TypeSpec:
				structs[node.Name.Name], _ = node.Type.(*ast.StructType)
			}
		}
	}
	queries := map[string]query{}
	for _, method := range methods {
		if q := parseQuery(method, structs); q.constant != "" {
			queries[method.Name.Name] = q
		}
	}
	return queries, nil
}

// parseQuery reads a method that sqlc has generated. For a query with :many, the method calls q.db.Query, and its
// last variable is the one into which it scans a row. For any other method, the result has no constant.
func parseQuery(method *ast.FuncDecl, structs map[string]*ast.StructType) query {
	var q query
	var row *ast.ValueSpec
	for node := range ast.Preorder(method) {
		switch node := node.(type) {
		case *ast.CallExpr:
			if types.ExprString(node.Fun) == "q.db.Query" {
				q.constant = types.ExprString(node.Args[1])
			}
		case *ast.ValueSpec:
			row = node
		}
	}
	if q.constant == "" {
		return q
	}
	rowStruct := structs[types.ExprString(row.Type)]
	if rowStruct == nil { // the query has one column, and the variable has its name
		q.columns = []column{newColumn(row.Names[0].Name, row.Type)}
		return q
	}
	for _, field := range rowStruct.Fields.List {
		q.columns = append(q.columns, newColumn(field.Names[0].Name, field.Type))
	}
	return q
}
