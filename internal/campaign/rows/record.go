// Package rows defines how a run stores the rows of a list, and which rows and emails are for the same person. The
// engine, the CLI and the built-in worker share these rules. It does no I/O.
package rows

import (
	"crypto/sha256"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/heddle-io/heddle/internal/campaign/leftout"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/text/textcut"
)

// Record is the arguments of a job of the kind template. The batch of an entry with rows begins with one that has
// the template and the List. Those with the rows that were left out follow it. So the engine has all that an
// account needs, whatever becomes of the files.
type Record struct {
	placeholder.Template
	List    *List `json:"list,omitempty"`
	LeftOut []Row `json:"left_out,omitempty"`
	// Recheck is set in the first record of a list that has recheck. It is a workfile.Exclusion, which only workers apply.
	Recheck json.RawMessage `json:"recheck,omitempty"`
}

// List describes the rows that were read for an entry.
type List struct {
	Entry string `json:"entry"`
	Kind  string `json:"kind"`
	File  string `json:"file"`
	// ID is the column that identifies a row. If empty, its number does.
	ID      string   `json:"id,omitempty"`
	Columns []string `json:"columns"`
	// Read is the number of all rows. LeftOut counts those without a job by their reason.
	Read    int            `json:"read"`
	LeftOut map[string]int `json:"left_out,omitempty"`
	// Except says what each file of except has matched, among all rows of the list.
	Except []ExceptCount `json:"except,omitempty"`
	// Records is the number of jobs that hold the rows that were left out.
	Records int `json:"records,omitempty"`
	// ShowsCells is set if emails have a workbook's cells as it shows them. Rows that are added later follow the first list.
	ShowsCells bool `json:"shows_cells,omitempty"`
}

// Why rows are left out.
const (
	Hidden   = "hidden"
	Where    = "where"
	Excepted = "except"
	Bad      = "bad"
	// Marked is for a row of an export that says "left out".
	Marked = "marked"
	// Dead is for an address that the mail server has refused for good, earlier in the run.
	Dead = "dead"
	// Repeated is for a row of a series whose id an earlier row has.
	Repeated = "repeated"
	// Later is for a row whose job was left out during the run.
	Later = "later"
)

// The errors of rows that are left out. Runs and exports store them.
const (
	// LeftOutLater begins the error of a row that was left out during its run.
	LeftOutLater = "left out later"
	// ListedInExcept ends the error of a row that except has left out.
	ListedInExcept = "is listed in except"
	// ExceptedWhenDue is the error of a job that except has left out after its list was read.
	ExceptedWhenDue = "the row " + ListedInExcept
	// NotKeptWhenDue is the error of a job that where has left out, because of recheck.
	NotKeptWhenDue = "the row is no longer kept by where"
)

// Row is a row of a list.
type Row struct {
	Number int    `json:"n"`
	ID     string `json:"id,omitempty"`
	// Alias replaces ID in names and tags if the row is encrypted. It is stored, so the row keeps its name if the keys change.
	Alias string `json:"alias,omitempty"`
	// Cells are in the order of List.Columns. Empty ones at the end may be missing.
	Cells []string `json:"cells"`
	// Why says why the row was left out.
	Why string `json:"why,omitempty"`
	// Reason is the key of List.LeftOut under which the row is counted. Earlier releases did not store it.
	Reason string `json:"reason,omitempty"`
	// Digest stands for what the row's job has beside the cells: its files, and cells as a workbook shows them.
	Digest string `json:"digest,omitempty"`
	// Used has the cells that placeholders name. It is not stored with the row.
	Used map[string]string `json:"used,omitempty"`
	// A row of a series has no List. So it has the names of its Columns, and in Shown the cells that are used as a
	// workbook shows them.
	Columns []string          `json:"columns,omitempty"`
	Shown   map[string]string `json:"shown,omitempty"`
}

// WithCells returns the row with other cells, which are named by their columns. The row must have its Columns.
func (r Row) WithCells(cells map[string]string, idColumn string) Row {
	stored := r.Cells
	r.Cells = make([]string, len(r.Columns))
	copy(r.Cells, stored)
	for column, cell := range cells {
		at := ColumnAt(r.Columns, column)
		if at < 0 {
			continue
		}
		r.Cells[at] = cell
		if Fold(column) == Fold(idColumn) {
			r.ID = cell
		}
	}
	return r
}

// rowHeader holds the row of a job. The engine lists headers with the jobs, which it does not do with arguments,
// and a kind of the user's own has no place for a row in its arguments. A long row continues in heddle-row-2.
const rowHeader = leftout.RowHeader

// Headers returns the headers that store the row in its job.
func (r Row) Headers() map[string]string {
	r.Used = nil
	return payload.SplitHeader(rowHeader, string(placeholder.JSON(r)))
}

// RowOf returns the row in the headers of a job, and whether there is one.
func RowOf(headers map[string]string) (row Row, ok bool) {
	text := payload.JoinHeader(rowHeader, headers)
	ok = text != nil && jsonv2.Unmarshal(text, &row) == nil
	return row, ok
}

// HasRow reports whether a job has a row in its headers, which may be encrypted.
func HasRow(job *heddlev1.Job) bool { return job.GetOptions().GetHeaders()[rowHeader] != "" }

// ErrEncrypted means that a command needs the rows or the arguments of a file's run, and cannot decrypt them.
var ErrEncrypted = errors.New("the run is encrypted with a key that this command lacks; name the file that has it with --codec-keys")

// CheckDecrypted returns ErrEncrypted if a job has a row or an outline that is still encoded, or is of a
// ready-made kind and has such a payload. Taking those for empty could send a mail twice, or to somebody who was left out.
func CheckDecrypted(job *heddlev1.Job) error {
	headers := job.GetOptions().GetHeaders()
	needed := [][]byte{[]byte(headers[rowHeader]), []byte(headers[payload.OutlineHeader])}
	if kind := job.GetKind(); placeholder.Ready(kind) || kind == placeholder.Kind || kind == placeholder.RunKind {
		needed = append(needed, job.GetArgs(), job.GetResult())
	}
	if slices.ContainsFunc(needed, payload.IsEncoded) {
		return ErrEncrypted
	}
	return nil
}

// NameEscaper escapes what the name of a job cannot contain.
var NameEscaper = strings.NewReplacer("%", "%25", "/", "%2F", "\x00", "%00")

// JobName returns the name of the row's job: its alias, or else its id, as far as a name can hold it.
func (r Row) JobName() string {
	if r.Alias != "" {
		return r.Alias
	}
	if r.ID == "" {
		return "row-" + strconv.Itoa(r.Number)
	}
	name := NameEscaper.Replace(r.ID)
	if len(name) > bounds.Text {
		return fmt.Sprintf("%s~%x", textcut.ExactPrefix(name, 150), DigestOf(name))
	}
	return name
}

// Digest stands for an id or a row in a set of a million of them.
type Digest [12]byte

// DigestOf returns the digest of a text. Runs store digests, so the result must never change.
func DigestOf(text string) Digest {
	sum := sha256.Sum256([]byte(text))
	return Digest(sum[:])
}

// Fold returns the one spelling of texts that differ in letter case or in how accents are encoded.
func Fold(text string) string { return strings.ToLower(norm.NFC.String(text)) }

// IdentityDigest stands for the row's ID or, if it has none, for its number.
func (r Row) IdentityDigest() Digest {
	if r.ID == "" {
		return DigestOf(strconv.Itoa(r.Number))
	}
	return DigestOf(Identity(r.ID))
}

// ContentDigest stands for the row's cells.
func (r Row) ContentDigest() Digest {
	return DigestOf(strings.TrimRight(strings.Join(r.Cells, "\x00"), "\x00"))
}

// ColumnAt returns the index of a column, or -1. An exact match takes precedence over one in another letter case.
func ColumnAt(columns []string, name string) int {
	if at := slices.Index(columns, name); at >= 0 {
		return at
	}
	return slices.IndexFunc(columns, func(column string) bool { return Fold(column) == Fold(name) })
}

// ExceptCount says what one file of except has matched.
type ExceptCount struct {
	File string `json:"file"`
	// IDs is how many different ids the file has, and Found how many of them the list has.
	IDs   int `json:"ids"`
	Found int `json:"found"`
	// Column is the column of the list that was compared, if that is another one than its id.
	Column string `json:"column,omitempty"`
}

// LeftOutRecord begins the names of the jobs that keep the rows that were left out.
const LeftOutRecord = builtin.LeftOutPrefix
