package main

import (
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
)

// listing says how things of one sort are printed in each format.
type listing[T any] struct {
	id      func(T) string
	none    string // what people are told in the place of an empty table
	columns []output.Column
	ifUsed  string // the title of a column that is left out if all its cells are empty
	row     func(T) []string
	fields  string   // the names of the CSV's columns, separated by commas
	more    []string // those of further columns
	record  func(T) []string
}

// print prints a list. answer is the same list as a message of the API.
func (l listing[T]) print(p *program, all []T, answer proto.Message) error {
	switch {
	case p.quiet:
		return printIDs(p, all, l.id)
	case p.format == output.JSON:
		return p.out.Message(answer)
	case p.format == output.CSV:
		return p.out.CSV(append(strings.Split(l.fields, ","), l.more...), mapped(all, l.record))
	case len(all) == 0:
		p.say(l.none)
		return nil
	}
	return p.out.Grid(l.grid(all))
}

func (l listing[T]) grid(all []T) output.Grid {
	g := output.Grid{Columns: slices.Clone(l.columns), Rows: mapped(all, l.row)}
	at := slices.IndexFunc(g.Columns, func(c output.Column) bool { return l.ifUsed != "" && c.Title == l.ifUsed })
	if at < 0 || slices.ContainsFunc(g.Rows, func(cells []string) bool { return cells[at] != "" }) {
		return g
	}
	g.Columns = slices.Delete(g.Columns, at, at+1)
	for i := range g.Rows {
		g.Rows[i] = slices.Delete(g.Rows[i], at, at+1)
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

// say prints lines that are not results.
func (p *program) say(lines ...string) { output.Screen{Writer: p.err}.Progress().Say(lines...) }

// ago shows how long ago a time was; empty if it is not set.
func (p *program) ago(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	if t.AsTime().After(p.now) { // it has happened while the command was running
		return when.Ago(p.now, p.now)
	}
	return when.Ago(t.AsTime(), p.now)
}

func decimal[N int32 | int64](n N) string { return strconv.FormatInt(int64(n), 10) }

// atLeast writes a count that may have been cut short.
func atLeast(n int64, more bool) string {
	if more {
		return when.Number(n) + "+"
	}
	return when.Number(n)
}

// shortIDs returns a function that shortens the ids of a list as far as they stay apart.
func (p *program) shortIDs(ids []string) func(string) string {
	whole, shared := map[string]string{}, map[string]bool{}
	for _, id := range ids {
		workflow, _, _ := strings.Cut(id, "/")
		short := p.short(workflow)
		shared[short] = shared[short] || whole[short] != "" && whole[short] != workflow
		whole[short] = workflow
	}
	return func(id string) string {
		if workflow, _, _ := strings.Cut(id, "/"); shared[p.short(workflow)] {
			return id
		}
		return p.short(id)
	}
}
