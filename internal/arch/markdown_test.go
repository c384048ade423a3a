package arch

import (
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	codeBlock  = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	inlineCode = regexp.MustCompile("`([^`]+)`")
	firstCell  = regexp.MustCompile(`(?m)^\|[^|\n]*`)

	// A name, perhaps with dots and arguments, as in Flush, jobs.expires_at or f.Tag(name).
	dottedName = regexp.MustCompile(`^\*?([A-Za-z]\w*(?:\.[A-Za-z]\w*)*)(?:\(.*\))?$`)
	// A path, perhaps with wildcards, as in engine/store/flow_*.go.
	pathPattern = regexp.MustCompile(`^\w[\w.*/-]*$`)
	// A flag, or a line that runs one of Heddle's programs.
	ownCommand = regexp.MustCompile(`^(--\w|(heddle|engine|worker) )`)
	longFlag   = regexp.MustCompile(`\B--(\w[\w-]*)(?:[ =]|$)`)
)

// sourceExtensions tell the name of a file from a name with a dot.
var sourceExtensions = []string{".go", ".md", ".proto", ".sh", ".sql", ".ts", ".tsx"}

// foreignNames belong to other software, and the repository's code has no use for them.
var foreignNames = []string{"HTTPS_PROXY", "PGPASSFILE", "RECONNECT", "hot_standby_feedback", "LogValue", "yaml.customTags"}

// A rename leaves the old name in the Markdown, and no compiler notices. This test reads what stands between
// backticks. It passes over what it cannot tell from an example, such as a plain word in lower case.
func TestMarkdownNamesOnlyWhatTheCodeHas(t *testing.T) {
	code := readRepository(t)
	checkSamples(t, code)
	usersCode := code.withoutInnerPackages()
	for file, text := range code.markdown {
		known := code
		if strings.HasPrefix(file, "docs/") {
			known = usersCode
		}
		switch file {
		case "CHANGELOG.md":
			text = newestRelease(text)
		case "docs/migrating.md":
			text = firstCell.ReplaceAllString(text, "") // the first column of its tables has the names of other engines
		}
		for _, stale := range staleNames(known, text) {
			t.Errorf("%s:%d: `%s`: %s. Write what the code calls it now, or remove the sentence. "+
				"If it is an example, show it in a code block of the page. If it belongs to other software, add it to foreignNames",
				file, stale.line, stale.text, stale.reason)
		}
	}
}

// checkSamples shows that the test notices each kind of stale name, and accepts its neighbour that is right.
func checkSamples(t *testing.T, code *repository) {
	t.Helper()
	for stale, right := range map[string]string{
		"engine/store/gone.go":   "engine/store/flow_*.go",
		"engine/gone/":           "views/paging",
		"store.Validate":         "store.Open",
		"Engine.Flush":           "Engine.Start(ctx)",
		"leaseCache.flush":       "leaseCache.put",
		"TestNothingHasThisName": "TestSizes",
		"jobs.outcome_of":        "jobs.expires_at",
		"edges.expires_at":       "finished_jobs",
		"heddle_gone_total":      "heddle_submit",
		"engine --gone-flag 2":   "engine --flushers 2",
	} {
		found := staleNames(code, "`"+right+"`\n```\n`in_a_block`\n```\n`"+stale+"`")
		if len(found) != 1 || found[0].text != stale || found[0].line != 5 {
			t.Errorf("of the samples %s and %s, only the second is stale, but the test finds %v", right, stale, found)
		}
	}
}

// newestRelease returns the changelog up to its second release. The earlier ones describe the code of their time.
func newestRelease(changelog string) string {
	headings := regexp.MustCompile(`(?m)^## `).FindAllStringIndex(changelog, 2)
	return changelog[:headings[1][0]]
}

// staleName is a text between backticks that names something which the code does not have.
type staleName struct {
	line   int
	text   string
	reason string
}

// staleNames returns the stale names in the prose of a page. What the page's own code blocks show is taken for an example.
func staleNames(code *repository, page string) []staleName {
	examples := strings.Join(codeBlock.FindAllString(page, -1), "\n")
	prose := codeBlock.ReplaceAllStringFunc(page, func(block string) string {
		return strings.Repeat("\n", strings.Count(block, "\n"))
	})
	var found []staleName
	for _, at := range inlineCode.FindAllStringSubmatchIndex(prose, -1) {
		text := prose[at[2]:at[3]]
		reason := whyStale(code, text)
		if reason != "" && !isExample(examples, text) && !slices.Contains(foreignNames, text) {
			found = append(found, staleName{line: 1 + strings.Count(prose[:at[0]], "\n"), text: text, reason: reason})
		}
	}
	return found
}

// isExample reports whether the code blocks of a page have a text, or declare the variable that it begins with.
func isExample(blocks, text string) bool {
	name, _, _ := strings.Cut(text, "(")
	variable, _, _ := strings.Cut(name, ".")
	declaration := regexp.MustCompile(`\b` + regexp.QuoteMeta(variable) + ` :?= `)
	return strings.Contains(blocks, name) || declaration.MatchString(blocks)
}

// whyStale says what the code lacks of a text between backticks. It returns "" if the code lacks nothing.
func whyStale(code *repository, text string) string {
	switch {
	case ownCommand.MatchString(text):
		for _, flag := range longFlag.FindAllStringSubmatch(text, -1) {
			if !code.literals[flag[1]] && !code.words["--"+flag[1]] {
				return "no program has the flag --" + flag[1]
			}
		}
	case isPath(code, text):
		if !code.hasPath(text) && !code.literals[text] { // a literal may be the path of an import
			return "there is no such file or folder"
		}
	case dottedName.MatchString(text):
		return whyNameIsStale(code, dottedName.FindStringSubmatch(text)[1])
	}
	return ""
}

// isPath reports whether a text names a source file, or begins with the name of one of the repository's folders.
func isPath(code *repository, text string) bool {
	first, _, hasSlash := strings.Cut(text, "/")
	isSource := slices.Contains(sourceExtensions, path.Ext(text))
	return pathPattern.MatchString(text) && (isSource || hasSlash && code.folders[first])
}

// whyNameIsStale checks each part of a name with dots, and that the first part has the second.
func whyNameIsStale(code *repository, name string) string {
	parts := strings.Split(name, ".")
	for _, part := range parts {
		isPrefix := strings.HasSuffix(part, "_")
		if !isPlainWord(part) && !isPrefix && !code.words[part] {
			return "no source file has the name " + part
		}
	}
	if len(parts) > 1 && lacksMember(code, parts[0], parts[1]) {
		return parts[0] + " has no " + parts[1]
	}
	return ""
}

// lacksMember reports whether owner is a package, a Go type or a table, and does not have the member.
func lacksMember(code *repository, owner, member string) bool {
	var members map[string]bool
	switch {
	case code.selectors[owner+"."+member], member == "js": // a built file may have the name of a table
		return false
	case isPlainWord(owner) && token.IsExported(member):
		members = code.packages[owner]
	case isPlainWord(owner) || strings.Contains(owner, "_"):
		members = code.tables[owner]
	case token.IsExported(owner) && !token.IsExported(member):
		return false // this is how TypeScript names a method
	default:
		members = code.types[owner]
	}
	return members != nil && !members[member]
}

func isPlainWord(word string) bool {
	return word == strings.ToLower(word) && !strings.Contains(word, "_")
}
