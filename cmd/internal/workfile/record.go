package workfile

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/leftout"
	"github.com/heddle-io/heddle/internal/placeholder"
	"github.com/heddle-io/heddle/internal/textcut"
)

// Record is the arguments of a job of the kind template. The batch of an entry with rows begins with one that has
// the template and the List. Those with the rows that were left out follow it. So the engine has all that an
// account needs, whatever becomes of the files.
type Record struct {
	placeholder.Template
	List    *List `json:"list,omitempty"`
	LeftOut []Row `json:"left_out,omitempty"`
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
}

// rowHeader holds the row of a job. The engine lists headers with the jobs, which it does not do with arguments,
// and a kind of the user's own has no place for a row in its arguments. A long row continues in heddle-row-2.
const rowHeader = leftout.RowHeader

// maxRow leaves half of a job's headers to others.
const maxRow = bounds.Headers / 2 * (bounds.HeaderValue - utf8.UTFMax)

func headerName(first string, i int) string {
	if i == 0 {
		return first
	}
	return first + "-" + strconv.Itoa(i+1)
}

// spread returns a text as the header of this name, and as many more as it needs.
func spread(name, text string) map[string]string {
	headers := map[string]string{}
	for text != "" {
		part := clip(text, bounds.HeaderValue)
		headers[headerName(name, len(headers))], text = part, text[len(part):]
	}
	return headers
}

// gather returns the text that spread has put into headers.
func gather(name string, headers map[string]string) (text []byte) {
	for i := 0; headers[headerName(name, i)] != ""; i++ {
		text = append(text, headers[headerName(name, i)]...)
	}
	return text
}

func (r Row) headers() map[string]string {
	r.Used = nil
	return spread(rowHeader, string(placeholder.JSON(r)))
}

// RowOf returns the row in the headers of a job, and whether there is one.
func RowOf(headers map[string]string) (row Row, ok bool) {
	text := gather(rowHeader, headers)
	ok = text != nil && json.Unmarshal(text, &row) == nil
	return row, ok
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
}

// Add adds a row.
func (k *Known) Add(r Row) {
	if k.jobs == nil {
		k.jobs, k.leftOut = map[digest][4]byte{}, map[digest]bool{}
	}
	if content := r.content(); r.Why != "" {
		k.leftOut[content] = true
	} else {
		k.jobs[r.identity()] = [4]byte(content[:])
	}
}
