package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
)

// listing says how things of one sort are printed in each format.
type listing[T any] struct {
	id              func(T) string
	emptyText       string // is printed instead of an empty table
	columns         []output.Column
	optionalColumns []string // the titles of columns that are left out if all their cells are empty
	tableRow        func(T) []string
	csvColumns      string   // the names of the CSV's columns, separated by commas
	extraCSVColumns []string // the names of columns that depend on the data
	csvRow          func(T) []string
}

// print prints a list. answer is the same list as a message of the API.
func (l listing[T]) print(p *program, all []T, answer proto.Message) error {
	switch {
	case p.quiet:
		return printIDs(p, all, l.id)
	case p.format == output.JSON:
		return p.out.Message(answer)
	case p.format == output.CSV:
		return p.out.CSV(append(strings.Split(l.csvColumns, ","), l.extraCSVColumns...), mapped(all, l.csvRow))
	case len(all) == 0:
		p.say(l.emptyText)
		return nil
	}
	return p.out.Grid(l.grid(all))
}

func (l listing[T]) grid(all []T) output.Grid {
	return withoutEmptyColumns(output.Grid{Columns: slices.Clone(l.columns), Rows: mapped(all, l.tableRow)}, l.optionalColumns...)
}

// withoutEmptyColumns removes those of the titled columns whose cells are all empty.
func withoutEmptyColumns(g output.Grid, titles ...string) output.Grid {
	for at, column := range slices.Backward(g.Columns) {
		if !slices.Contains(titles, column.Title) || slices.ContainsFunc(g.Rows, func(cells []string) bool { return cells[at] != "" }) {
			continue
		}
		g.Columns = slices.Delete(g.Columns, at, at+1)
		for i := range g.Rows {
			g.Rows[i] = slices.Delete(g.Rows[i], at, at+1)
		}
	}
	return g
}

func printIDs[T any](p *program, all []T, id func(T) string) error {
	for _, one := range all {
		if err := p.out.Line("%s", id(one)); err != nil {
			return err
		}
	}
	return nil
}

// idShortener returns a function that shortens the ids of a list, except those that would then look alike.
func (p *program) idShortener(ids []string) func(string) string {
	whole, shared := map[string]string{}, map[string]bool{}
	for _, id := range ids {
		workflow, _, _ := strings.Cut(id, "/")
		short := p.shortID(workflow)
		shared[short] = shared[short] || whole[short] != "" && whole[short] != workflow
		whole[short] = workflow
	}
	return func(id string) string {
		if workflow, _, _ := strings.Cut(id, "/"); shared[p.shortID(workflow)] {
			return id
		}
		return p.shortID(id)
	}
}

// addRowsFlag adds the flag -n of lists.
func addRowsFlag(cmd *cobra.Command, n *int32, defaultRows int32) {
	cmd.Flags().Int32VarP(n, "rows", "n", defaultRows, "maximum `number` of rows")
}

// readPages reads pages until it has maxRows rows. It also returns the token of the next page.
func readPages[T any](maxRows int32, read func(size int32, token string) ([]T, string, error)) ([]T, string, error) {
	if maxRows < 1 {
		return nil, "", usageErrorf("--rows: %d is not 1 or more", maxRows)
	}
	all, token := []T{}, ""
	for {
		page, next, err := read(min(maxRows-int32(len(all)), 500), token)
		if err != nil {
			return nil, "", err
		}
		all = append(all, page...)
		token = next
		if token == "" || len(all) >= int(maxRows) {
			return all, token, nil
		}
	}
}

func mapped[T, U any](all []T, f func(T) U) []U {
	out := make([]U, len(all))
	for i, one := range all {
		out[i] = f(one)
	}
	return out
}
