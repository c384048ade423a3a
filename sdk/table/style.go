package table

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// style is what the number format of a cell tells about its value.
type style struct {
	date, clock bool
	// elapsed hours may be more than 24.
	elapsed bool
	// digits such as 00000 or 000-00-0000 show leading zeros.
	digits string
	// format shows the value. It is nil for General.
	format *format
}

func (b *workbook) readStyles(part string) error {
	var sheet struct {
		Formats []struct {
			ID   int    `xml:"numFmtId,attr"`
			Code string `xml:"formatCode,attr"`
		} `xml:"numFmts>numFmt"`
		Cells []struct {
			Format int `xml:"numFmtId,attr"`
		} `xml:"cellXfs>xf"`
	}
	if err := b.decode(part, &sheet); err != nil {
		return err
	}
	formats := map[int]style{}
	for _, f := range sheet.Formats {
		s := parseFormat(f.Code)
		s.format = newFormat(f.Code)
		formats[f.ID] = s
	}
	for _, c := range sheet.Cells {
		s, own := formats[c.Format]
		if !own {
			s = builtin(c.Format)
			s.format = newFormat(builtinCodes[c.Format])
			formats[c.Format] = s
		}
		b.styles = append(b.styles, s)
	}
	return nil
}

// builtin returns the formats that a workbook does not spell out (ECMA-376,
// part 1, 18.8.30). Those from 27 on are for East Asian languages.
func builtin(id int) style {
	switch {
	case 14 <= id && id <= 17, 27 <= id && id <= 31, id == 36, 50 <= id && id <= 58:
		return style{date: true}
	case 18 <= id && id <= 21, 32 <= id && id <= 35, id == 45, id == 47:
		return style{clock: true}
	case id == 22:
		return style{date: true, clock: true}
	case id == 46:
		return style{clock: true, elapsed: true}
	}
	return style{}
}

var (
	// hours, minutes or seconds that have passed.
	elapsed = regexp.MustCompile(`^\[([hH]+|[mM]+|[sS]+)\]$`)
	// padded digits, with dashes and blanks between them.
	padded = regexp.MustCompile(`^0[0 -]*0$`)
)

func parseFormat(code string) (s style) {
	pieces := piece.FindAllString(code, -1)
	if end := slices.Index(pieces, ";"); end >= 0 {
		pieces = pieces[:end] // the rest is for negative numbers and text
	}
	if digits := strings.NewReplacer(`\`, "", `"`, "").Replace(strings.Join(pieces, "")); padded.MatchString(digits) {
		return style{digits: digits}
	}
	s.elapsed = slices.ContainsFunc(pieces, elapsed.MatchString)
	// Literal text, padding, colours, languages and conditions do not affect the type of the value.
	pieces = slices.DeleteFunc(pieces, func(p string) bool { return strings.ContainsAny(p[:1], `"\_*[`) })
	code = strings.ToLower(strings.Join(pieces, ""))
	if strings.Contains(code, "general") {
		return style{}
	}
	s.clock = s.elapsed || strings.ContainsAny(code, "hs")
	s.date = strings.ContainsAny(code, "yd") || strings.Contains(code, "m") && !s.clock
	return s
}

// styleOf returns the style of a cell.
func (b *workbook) styleOf(c cell) style {
	if 0 <= c.style && c.style < len(b.styles) {
		return b.styles[c.style]
	}
	return style{}
}

// text returns the value of a cell as a person would type it.
func (b *workbook) text(c cell) (string, error) {
	switch c.kind {
	case "s":
		if c.value == "" {
			return "", nil
		}
		text, err := b.texts.get(strings.TrimSpace(c.value))
		return unescape(text), err
	case "b":
		if c.value == "" {
			return "", nil
		}
		if isTrue(c.value) {
			return "TRUE", nil
		}
		return "FALSE", nil
	case "", "n":
	case "d":
		return strings.TrimSuffix(c.value, "T00:00:00"), nil
	default: // a text, or an error such as #N/A
		return unescape(c.value), nil
	}
	value := strings.TrimSpace(c.value)
	number, err := strconv.ParseFloat(value, 64)
	if err != nil {
		return value, nil
	}
	s := b.styleOf(c)
	if s.date || s.clock {
		if text, ok := b.date(number, s); ok {
			return text, nil
		}
	}
	value = decimal(value, number)
	if id, ok := s.format.identifier(value); ok && s.digits == "" {
		return id, nil
	}
	return s.pad(value), nil
}

var wholeNumber = regexp.MustCompile(`^-?\d+$`)

// decimal writes a number without an exponent. Workbooks store 1.1 as
// 1.1000000000000001; of its digits, 15 were typed.
func decimal(value string, number float64) string {
	if wholeNumber.MatchString(value) {
		return value // an id may be longer
	}
	typed, err := strconv.ParseFloat(strconv.FormatFloat(number, 'e', 14, 64), 64)
	if err != nil || math.Abs(typed) >= 1e21 {
		return value
	}
	return strconv.FormatFloat(typed, 'f', -1, 64)
}

// pad fills the digits of the format with those of a whole number, from the
// right.
func (s style) pad(number string) string {
	if s.digits == "" || strings.Trim(number, "0123456789") != "" {
		return number
	}
	shown := []byte(s.digits)
	for i := len(shown) - 1; i >= 0; i-- {
		if shown[i] == '0' && number != "" {
			shown[i] = number[len(number)-1]
			number = number[:len(number)-1]
		}
	}
	return number + string(shown)
}

// date returns the date or time that a number stands for: days since the end of
// 1899, and parts of a day. It reports false for numbers that are none.
func (b *workbook) date(days float64, s style) (string, bool) {
	if days < 0 || days >= endOfDays {
		return "", false
	}
	if s.elapsed {
		seconds := int(math.Round(days * 86400))
		return fmt.Sprintf("%02d:%02d:%02d", seconds/3600, seconds/60%60, seconds%60), true
	}
	if b.from1904 {
		days += daysTo1904
	}
	at := moment(days)
	layout := "2006-01-02T15:04:05.999"
	switch {
	case !s.date || days < 1:
		layout = "15:04:05.999"
	case !s.clock:
		layout = "2006-01-02"
	}
	return at.Format(layout), true
}

const (
	endOfDays  = 2958466 // the first day of the year 10000
	daysTo1904 = 1462
)

// moment returns the time so many days after the end of 1899.
func moment(days float64) time.Time {
	// Day 60 is 29 February 1900, which never was. Before it, the count is one less.
	if days < 60 && days >= 1 {
		days++
	}
	day, part := math.Modf(days)
	return time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC).AddDate(0, 0, int(day)).
		Add(time.Duration(math.Round(part*86400e3)) * time.Millisecond)
}
