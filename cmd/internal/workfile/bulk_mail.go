package workfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/campaign/email"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/text/english"
)

// This file finds letters that would embarrass their sender, or that large providers would refuse.

// letter returns the arguments of a mail, with their placeholders as they were typed.
func (e *Entry) letter() email.Message { return letterOf(e.Kind, e.rawArgs) }

func letterOf(kind string, args []byte) (l email.Message) {
	var texts struct {
		Subject, Text, HTML string
		Headers             map[string]string
	}
	if kind == "smtp" && json.Unmarshal(args, &texts) == nil {
		l.Subject, l.Text, l.HTML, l.Headers = texts.Subject, texts.Text, texts.HTML, texts.Headers
	}
	return l
}

func (e *Entry) isListOfMails() bool {
	return e.Kind == "smtp" && (e.Each != nil || e.IsReadWhenDue())
}

// isLetterToItsID reports whether an entry mails the address in each row's id something other than a receipt.
func (e *Entry) isLetterToItsID() bool {
	return rows.ColumnAt(e.recipientColumns(), e.Each.ID) >= 0 && !e.SendsReceipts()
}

const oneClick = "List-Unsubscribe=One-Click"

var (
	// oneClickLink matches an https address in List-Unsubscribe, or a placeholder that is a whole link.
	oneClickLink   = regexp.MustCompile(`(?i)<\s*(https://[^$>]*|\$\{[^|}]*)`)
	wordsOfLeaving = regexp.MustCompile(`(?i)unsub|opt.?out|abmeld|abbestell|désinscri|désabonn|afmeld`)
	anyLink        = regexp.MustCompile(`(?i)https?://|href\s*=|\$\{(row|input)\.[^}]*(link|url|unsub)`)
)

// unsubscribeWarning says why the readers of a letter cannot unsubscribe, or returns an empty text.
func (e *Entry) unsubscribeWarning() string {
	l := e.letter()
	header, post, body := l.Header("List-Unsubscribe"), l.Header("List-Unsubscribe-Post"), l.Text+l.HTML
	link := oneClickLink.FindStringSubmatch(header)
	switch {
	case header == "" && (!e.isListOfMails() || e.SendsReceipts() || len(e.recipientColumns()) == 0):
		return ""
	case header == "":
		return "recipients cannot unsubscribe, so Gmail and others may reject the email; " +
			"unless it is transactional, such as a receipt, add the headers List-Unsubscribe: <https://…> and List-Unsubscribe-Post: " + oneClick
	case link == nil:
		return fmt.Sprintf("List-Unsubscribe is %q, but one-click unsubscribe needs an https URL in angle brackets, such as <https://shop.example.com/leave/${row.token}>", clip(header, 80))
	case strings.TrimSpace(post) != oneClick:
		return "one-click unsubscribe needs exactly this header: List-Unsubscribe-Post: " + oneClick
	case !strings.Contains(body, link[1]) && !(wordsOfLeaving.MatchString(body) && anyLink.MatchString(body)):
		return "the email body has no unsubscribe link, and not every email client shows the header; add the List-Unsubscribe URL to the body"
	}
	return ""
}

var (
	ownPlaceholder = regexp.MustCompile(`\$\{[^}]*\}`)
	// mergeTag matches what other mail programs fill in, and hardly anybody writes for its own sake.
	mergeTag = regexp.MustCompile(`\{\{\{?(?: |&nbsp;)*([\pL_.$#][^{}\n]{0,80}?)(?: |&nbsp;)*\}\}|\*\|([\pL_][^|\n]{0,80})\|\*|%%(\pL[\pL\d_. -]*)%%|\[\[ *(\pL[^\[\]\n]{0,80}?) *\]\]|` +
		`\{%-? *\pL[^%\n]*%\}|%(recipient\.\w+|[G-Z][A-Z_]{3,}|[A-F][G-Z_][A-Z_]{2,}|unsubscribe_url)%|` +
		`<%(\pL[\w.]*)%>|\{[!$](\pL[\w.]*)\}|\$\[(\pL[^\[\]\n]{0,80})\]\$|` +
		`\{(?:contact|company|lead|owner)field=([^{}|\n]{1,80})(?:\|[^{}\n]{0,80})?\}|\{(?:unsubscribe|webview)_(?:url|text)\}`)
	// markedWord matches what is a merge tag only if the word is a column.
	markedWord = regexp.MustCompile(`«([^«»]+)»|<<([^<>]+)>>|&lt;&lt;([^&]+)&gt;&gt;|\{([^{}]+)\}|\[([^\[\]]+)\](?:[^(]|$)`)
)

// mergeTags finds the tags of other mail programs in a letter. A tag that names one of the columns or an unsubscribe link is
// certainly meant to be filled, so it is an error. Any other tag gets a warning.
func (e *Entry) mergeTags(columns []string) (warnings []string, err error) {
	l := e.letter()
	texts := append([]string{l.Subject, l.Text, l.HTML}, slices.Sorted(maps.Values(l.Headers))...)
	text := ownPlaceholder.ReplaceAllString(strings.Join(texts, "\n"), "\n")
	words := markedWord.FindAllStringSubmatch(mergeTag.ReplaceAllString(text, "\n"), -1)
	var faults []string
	seen := map[string]bool{}
	for _, found := range slices.Concat(mergeTag.FindAllStringSubmatch(text, -1), words) {
		tag, name := found[0], strings.Join(found[1:], "")
		if strings.HasPrefix(tag, "[") && !strings.HasPrefix(tag, "[[") {
			tag = tag[:strings.IndexByte(tag, ']')+1]
		}
		if seen[tag] {
			continue
		}
		seen[tag] = true
		isTag, at := mergeTag.MatchString(tag), rows.ColumnAt(columns, name)
		if at < 0 && (isTag || strings.HasPrefix(tag, "«")) { // Word writes «First_Name».
			at = slices.IndexFunc(columns, func(column string) bool { return name != "" && lettersOf(column) == fieldOfTag(name) })
		}
		// A subject such as "[Invoice] ${row.invoice}" has a label.
		isInSubject := strings.HasPrefix(tag, "[") && strings.Contains(l.Subject, tag) && !strings.Contains(l.Text+l.HTML, tag)
		mayBeLabel := !isTag && at >= 0 && isInSubject && strings.Contains(strings.ToLower(l.Subject+l.Text+l.HTML), "${row."+strings.ToLower(name))
		switch literal := e.Name + ": " + tag + " would be sent literally; "; {
		case mayBeLabel:
			warnings = append(warnings, fmt.Sprintf("%sto insert the column's value there too, write ${row.%s}", literal, rows.Fold(columns[at])))
		case at >= 0:
			faults = append(faults, fmt.Sprintf("%sto insert the column's value, write ${row.%s}", literal, rows.Fold(columns[at])))
		case isTag && wordsOfLeaving.MatchString(tag):
			faults = append(faults, literal+"write your own unsubscribe link, such as https://shop.example.com/leave/${row.token|url}")
		case isTag:
			warnings = append(warnings, literal+"if it is a merge tag from another program, replace it with a placeholder such as ${row.first name}")
		}
	}
	if len(faults) > 0 {
		err = fmt.Errorf("%s\nto send such a text as it is, for example because your provider fills it, put it in an input and write ${input.NAME|raw}",
			strings.Join(firstTags(faults), "\n"))
	}
	return firstTags(warnings), err
}

func firstTags(lines []string) []string {
	if len(lines) > faultsShown {
		return append(lines[:faultsShown], "and "+english.Count(len(lines)-faultsShown, "more merge tag"))
	}
	return lines
}

// fieldOfTag returns firstname for the content of a tag such as {{ contact.FIRST_NAME | default: "you" }}.
func fieldOfTag(name string) string {
	name, _, _ = strings.Cut(name, "|")
	return lettersOf(name[strings.LastIndexByte(name, '.')+1:])
}

var wordSeparators = strings.NewReplacer(" ", "", "_", "", "-", "")

func lettersOf(name string) string { return wordSeparators.Replace(rows.Fold(name)) }

// checkLetters tells the warnings about the file's mails, and returns their errors. The rows must have been read.
func (c ListCheck) checkLetters(f *File) error {
	var errs []error
	for _, e := range f.Entries {
		var columns []string
		if e.Rows != nil {
			columns = e.Rows.Columns
		}
		warnings, err := e.mergeTags(columns)
		if warning := e.unsubscribeWarning(); warning != "" {
			warnings = append(warnings, e.Name+": "+warning)
		}
		for _, warning := range warnings {
			c.Tell("warning: " + warning)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// MailsList reports whether an entry mails a list, or runs a file in which LookAhead has found one that does.
func (e *Entry) MailsList() bool {
	if e.Run != nil && e.Run.Ahead != nil {
		return slices.ContainsFunc(e.Run.Ahead.Entries, (*Entry).MailsList)
	}
	return e.isListOfMails() && e.Each != nil // a series mails only its new rows
}

// unstoppedLetters warns of letters that follow another one whether that was sent or stopped. LookAhead must have read
// the files that the file runs.
func (f *File) unstoppedLetters() (warnings []string) {
	for _, e := range f.Entries {
		for _, p := range e.After {
			takesAnyEnd := p.On&outcomes["succeeded"] != 0 && p.On&(outcomes["failed"]|outcomes["cancelled"]) != 0
			earlier := f.Entry(p.Name)
			at := slices.IndexFunc(f.Entries, func(later *Entry) bool {
				return takesAnyEnd && earlier.MailsList() && later.MailsList() && (later == e || later.waitsFor(e))
			})
			if at >= 0 {
				warnings = append(warnings, fmt.Sprintf(`%s is sent even if %s failed or was stopped; to prevent that, `+
					`give %s the condition "after: %[2]s", and set a failure tolerance to allow for invalid addresses`,
					f.Entries[at].Name, p.Name, e.Name))
			}
		}
	}
	return warnings
}
