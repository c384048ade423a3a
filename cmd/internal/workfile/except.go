package workfile

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/text/english"
)

// suppressionList is a parsed file of except. Its keys come from keyOf and valueKeyOf.
type suppressionList struct {
	path string
	// column is the recipient list's column that the header names. It is empty if the header names the ID column.
	column string
	// entries has the position in people of each entry.
	entries map[rows.Digest]int32
	people  []listedPerson
	// mentions has a line for each address or ID that occurs elsewhere in the file.
	mentions map[rows.Digest]int32
	// otherAddresses has the mentioned addresses in the order of reading, if the suppression keepsOtherAddresses.
	otherAddresses []placedAddress

	hasAddresses, hasIDs bool
	// unclearRows counts the table rows that have no usable entry, and firstUnclear describes the first of them.
	unclearRows  int
	firstUnclear string
	// unfinished has the lines that are, or were, at the end of the file without a line break.
	unfinished []unfinishedLine
}

type placedAddress struct{ address, place string }

type listedPerson struct {
	text    string
	line    int32
	isFound bool // in the recipient list
}

// keyOf returns the one key of all spellings of an address or ID. A spreadsheet drops leading zeros and adds apostrophes,
// and people group the digits of phone numbers as they like.
func keyOf(text string) rows.Digest {
	identity := rows.Identity(strings.TrimLeft(text, "'"))
	if strings.ContainsAny(identity, "+( ") && phoneNumber.MatchString(identity) {
		identity = strings.Join(strings.FieldsFunc(identity, func(r rune) bool { return r < '0' || r > '9' }), "")
	}
	return rows.DigestOf(cmp.Or(rows.PlainDigits(identity), identity))
}

// valueKeyOf is keyOf for a value of another column than the ID, such as a country.
func valueKeyOf(text string) rows.Digest {
	key := keyOf(text)
	key[0]++
	return key
}

// find reports whether the file has an entry, and counts it as found.
func (s *suppressionList) find(key rows.Digest) bool {
	at, isListed := s.entries[key]
	if isListed {
		s.people[at].isFound = true
	}
	return isListed
}

// lineOf returns a line that names an address or ID, or 0.
func (s *suppressionList) lineOf(key rows.Digest) int32 {
	if at, isListed := s.entries[key]; isListed {
		return s.people[at].line
	}
	return s.mentions[key]
}

// suppression applies the suppression lists of an entry to its rows. A row's verdict never depends on other rows.
type suppression struct {
	*Exclusion
	// columns are those of the recipient list. They are nil if it has no rows.
	columns []string
	// addressColumns are compared with the listed addresses.
	addressColumns []string
	lists          []*suppressionList
	// keepsOtherAddresses is set if there are no rows to compare the mentions with.
	keepsOtherAddresses bool
}

// cells returns the cell of a row in a column.
type cells func(column string) string

// cellsOf returns the cells of a stored row.
func cellsOf(columns []string, row rows.Row) cells {
	return func(column string) string {
		if at := storedColumnAt(columns, column); at >= 0 && at < len(row.Cells) {
			return strings.TrimSpace(row.Cells[at])
		}
		return ""
	}
}

// storedColumnAt finds a column as package table does, which ignores the kind and amount of white space in a name.
func storedColumnAt(columns []string, name string) int {
	if at := rows.ColumnAt(columns, name); at >= 0 {
		return at
	}
	words := strings.Fields(rows.Fold(name))
	return slices.IndexFunc(columns, func(column string) bool { return slices.Equal(strings.Fields(rows.Fold(column)), words) })
}

// readSuppression reads the suppression lists for a recipient list with these columns.
func readSuppression(x *Exclusion, columns []string) (*suppression, error) {
	s := &suppression{Exclusion: x, columns: columns, addressColumns: x.Recipients}
	if len(s.addressColumns) == 0 { // Jobs of other kinds may send emails too.
		s.addressColumns = slices.DeleteFunc(slices.Clone(columns), func(name string) bool { return !isAddressColumn(name) })
	}
	for i, path := range x.Except {
		raw, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("except: %w", err)
		}
		list, err := s.parse(raw, i)
		if err != nil {
			return nil, fmt.Errorf("except: %s: %w", path, err)
		}
		list.path, s.lists = path, append(s.lists, list)
	}
	return s, nil
}

// checkCanMatch refuses a list of addresses for a recipient list that has none, judging by its first ID. It is not for
// recheck, where one row must not decide for the others.
func (s *suppression) checkCanMatch(firstID string) error {
	if len(s.addressColumns) > 0 || strings.Contains(firstID, "@") {
		return nil
	}
	for _, list := range s.lists {
		if list.hasAddresses && !list.hasIDs && list.column == "" {
			return fmt.Errorf("except: %s has email addresses, but the recipient list has none in the column %q, so the file cannot exclude anyone; "+
				"add a header row with the name of the matching column in the recipient list", list.path, s.ID)
		}
	}
	return nil
}

// exceptVerdict is what the suppression lists say about a row. At most one of its fields is set.
type exceptVerdict struct {
	// why says why the row is excluded.
	why string
	// doubt says where a list names the row's ID or recipient without excluding the row, and how to resolve that.
	doubt string
}

// judge applies the suppression lists to a row, both at submission and for recheck.
func (s *suppression) judge(cell cells) (verdict exceptVerdict) {
	if len(s.lists) == 0 {
		return verdict
	}
	id := keyedID{cell(s.ID), keyOf(cell(s.ID))}
	for _, list := range s.lists {
		verdict.why = cmp.Or(verdict.why, s.whyExcluded(list, id, cell))
	}
	for _, list := range s.lists {
		if verdict == (exceptVerdict{}) {
			verdict.doubt = s.doubt(list, id, cell)
		}
	}
	return verdict
}

// keyedID is a row's ID with its key.
type keyedID struct {
	text string
	key  rows.Digest
}

// keyOf returns the key of one of the row's addresses, which often is its ID.
func (id keyedID) keyOf(address string) rows.Digest {
	if address == id.text {
		return id.key
	}
	return keyOf(address)
}

func (s *suppression) whyExcluded(list *suppressionList, id keyedID, cell cells) (why string) {
	if id.text != "" && list.find(id.key) {
		why = "the id " + rows.ListedInExcept
	}
	for _, column := range s.columnsFor(list) {
		text := cell(column)
		isListed := column == list.column && text != "" && list.find(valueKeyOf(text))
		for _, address := range addressesIn(text) {
			isListed = list.find(id.keyOf(address)) || isListed
		}
		if isListed && why == "" {
			why = fmt.Sprintf("the cell in the column %q %s", column, rows.ListedInExcept)
		}
	}
	return why
}

// columnsFor returns the columns, besides the ID, whose cells a list can exclude.
func (s *suppression) columnsFor(list *suppressionList) []string {
	if list.column == "" || slices.Contains(s.addressColumns, list.column) {
		return s.addressColumns
	}
	return append([]string{list.column}, s.addressColumns...)
}

func (s *suppression) doubt(list *suppressionList, id keyedID, cell cells) string {
	describe := func(line int32, who string) string {
		return fmt.Sprintf("%s: line %d has %s, but does not exclude the row; "+
			"to exclude the row, add its ID to the suppression list on a separate line; to include it, remove that text from the list", list.path, line, who)
	}
	if line := list.lineOf(id.key); line > 0 && id.text != "" {
		return describe(line, id.text)
	}
	if list.column != "" {
		if line := list.lineOf(valueKeyOf(cell(list.column))); line > 0 {
			return describe(line, cell(list.column))
		}
	}
	for _, column := range slices.Concat(s.columnsFor(list), s.Copies) {
		for _, address := range addressesIn(cell(column)) {
			if line := cmp.Or(list.lineOf(id.keyOf(address)), list.lineOf(keyOf(withoutDomainEnding(address)))); line > 0 {
				return describe(line, fmt.Sprintf("%s (column %q)", address, column))
			}
		}
	}
	return ""
}

// withoutDomainEnding returns ann@example for ann@example.com. That is what remains of an address that was typed as ann@example,com.
func withoutDomainEnding(address string) string {
	local, domain, _ := strings.Cut(address, "@")
	label, _, _ := strings.Cut(domain, ".")
	return address[:len(local)+1+len(label)]
}

// counts says what each list has matched among the rows that were judged.
func (s *suppression) counts() (counts []rows.ExceptCount) {
	for _, list := range s.lists {
		count := rows.ExceptCount{File: filepath.Base(list.path), IDs: len(list.people), Column: list.column}
		if count.Column == "" && list.hasAddresses && len(s.addressColumns) > 0 && rows.ColumnAt(s.addressColumns, s.ID) < 0 {
			count.Column = s.addressColumns[0]
		}
		for _, person := range list.people {
			if person.isFound {
				count.Found++
			}
		}
		counts = append(counts, count)
	}
	return counts
}

// warnings name the table rows that exclude nobody. Exports have such rows, for example for addresses that were invalid.
func (s *suppression) warnings() (warnings []string) {
	for _, list := range s.lists {
		if list.unclearRows == 0 {
			continue
		}
		warning := fmt.Sprintf("except: %s: %s, so it excludes no one", list.path, list.firstUnclear)
		if more := list.unclearRows - 1; more > 0 {
			warning += "; the same applies to " + english.Count(more, "more line")
		}
		warnings = append(warnings, warning)
	}
	return warnings
}

// unfinishedLines returns the unfinished lines of all lists.
func (s *suppression) unfinishedLines() (lines []unfinishedLine) {
	for _, list := range s.lists {
		lines = append(lines, list.unfinished...)
	}
	return lines
}

// PeopleIn returns the addresses and IDs in a suppression list that belongs to no recipient list. Of a table, it returns the
// addresses, and a single column of IDs can have the header "id".
// The warning names the addresses that are in the file without being entries. Exports have those, for example in a sender column.
func PeopleIn(raw []byte) (people []string, warning string, err error) {
	s := &suppression{Exclusion: &Exclusion{}, columns: []string{"id"}, keepsOtherAddresses: true}
	list, err := s.parse(raw, 0)
	if err != nil {
		return nil, "", err
	}
	if list.unclearRows > 0 {
		return nil, "", fmt.Errorf("%s; correct or remove that line", list.firstUnclear)
	}
	for _, person := range list.people {
		people = append(people, person.text)
	}
	return people, list.warningOfOtherAddresses(), nil
}

func (s *suppressionList) warningOfOtherAddresses() string {
	const maxShown = 5
	var others []string
	for _, other := range s.otherAddresses {
		if _, isListed := s.entries[keyOf(other.address)]; !isListed {
			others = append(others, fmt.Sprintf("%s (%s)", other.address, other.place))
		}
	}
	if len(others) == 0 {
		return ""
	}
	if more := len(others) - maxShown; more > 0 {
		others = append(others[:maxShown], "and "+english.Number(more)+" more")
	}
	return "these addresses are not excluded, because they are not entries of the list: " + strings.Join(others, ", ") +
		"; to exclude them, pass them as arguments, or in a file with one address on each line"
}
