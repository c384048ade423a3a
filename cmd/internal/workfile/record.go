package workfile

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/heddle-io/heddle/internal/campaign/leftout"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/text/textcut"
)

// Record is the arguments of a job of the kind template. The batch of an entry with rows begins with one that has
// the template and the List. Those with the rows that were left out follow it. So the engine has all that an
// account needs, whatever becomes of the files.
type Record struct {
	placeholder.Template
	List    *List `json:"list,omitempty"`
	LeftOut []Row `json:"left_out,omitempty"`
	// Recheck is set in the first record of a list that has recheck.
	Recheck *Exclusion `json:"recheck,omitempty"`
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

// Row is a row of a list.
type Row struct {
	Number int    `json:"n"`
	ID     string `json:"id,omitempty"`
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
		at := columnAt(r.Columns, column)
		if at < 0 {
			continue
		}
		r.Cells[at] = cell
		if fold(column) == fold(idColumn) {
			r.ID = cell
		}
	}
	return r
}

// rowHeader holds the row of a job. The engine lists headers with the jobs, which it does not do with arguments,
// and a kind of the user's own has no place for a row in its arguments. A long row continues in heddle-row-2.
const rowHeader = leftout.RowHeader

// maxRow leaves half of a job's headers to others.
const maxRow = bounds.Headers / 2 * (bounds.HeaderValue - utf8.UTFMax)

func (r Row) headers() map[string]string {
	r.Used = nil
	return payload.SplitHeader(rowHeader, string(placeholder.JSON(r)))
}

// RowOf returns the row in the headers of a job, and whether there is one.
func RowOf(headers map[string]string) (row Row, ok bool) {
	text := payload.JoinHeader(rowHeader, headers)
	ok = text != nil && json.Unmarshal(text, &row) == nil
	return row, ok
}

// ErrEncrypted means that a command needs the rows or the arguments of a file's run, and cannot decrypt them.
var ErrEncrypted = errors.New("the run is encrypted with a key that this command lacks; name the file that has it with --codec-keys")

// CheckDecrypted returns ErrEncrypted if a job has a row or an outline that is still encoded, or is of a
// ready-made kind and has such a payload. Taking those for empty could send a mail twice, or to somebody who was left out.
func CheckDecrypted(job *heddlev1.Job) error {
	headers := job.GetOptions().GetHeaders()
	needed := [][]byte{[]byte(headers[rowHeader]), []byte(headers[outlineHeader])}
	if kind := job.GetKind(); placeholder.Ready(kind) || kind == placeholder.Kind || kind == placeholder.RunKind {
		needed = append(needed, job.GetArgs(), job.GetResult())
	}
	if slices.ContainsFunc(needed, payload.IsEncoded) {
		return ErrEncrypted
	}
	return nil
}

// clip returns the beginning of a text with at most n bytes.
func clip(s string, n int) string { return textcut.ExactPrefix(s, n) }

var inName = strings.NewReplacer("%", "%25", "/", "%2F", "\x00", "%00")

// name returns the name of the row's job: its id, as far as a name can hold it.
func (r Row) name() string {
	if r.ID == "" {
		return "row-" + strconv.Itoa(r.Number)
	}
	name := inName.Replace(r.ID)
	if len(name) > bounds.Text {
		return fmt.Sprintf("%s~%x", clip(name, 150), digestOf(name))
	}
	return name
}

// digest stands for an id or a row in a set of a million of them.
type digest [12]byte

func digestOf(text string) digest {
	sum := sha256.Sum256([]byte(text))
	return digest(sum[:])
}

// fold returns the one spelling of texts that differ in letter case or in how accents are encoded.
func fold(text string) string { return strings.ToLower(norm.NFC.String(text)) }

func (r Row) identity() digest {
	if r.ID == "" {
		return digestOf(strconv.Itoa(r.Number))
	}
	return digestOf(Identity(r.ID))
}

func (r Row) content() digest {
	return digestOf(strings.TrimRight(strings.Join(r.Cells, "\x00"), "\x00"))
}

// Known is the rows that a run already has. The zero value has none.
type Known struct {
	jobs    map[digest][4]byte // by identity: the beginning of the content
	leftOut map[digest]bool    // by content
	// hasID, if it is not nil, is asked about each row that has an id.
	hasID func(id string) bool
}

// Add adds a row.
func (k *Known) Add(r Row) {
	if k.jobs == nil {
		k.jobs, k.leftOut = map[digest][4]byte{}, map[digest]bool{}
	}
	// Only the job that reads a file learns of dead addresses, so such a row would pass for a corrected one.
	if content := r.content(); r.Why != "" && r.Reason != Dead {
		k.leftOut[content] = true
	} else {
		k.jobs[r.identity()] = [4]byte(content[:])
	}
}
