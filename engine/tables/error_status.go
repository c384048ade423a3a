package tables

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// technicalWords stay in a group although they have digits, because they do not differ from case to case.
var technicalWords = map[string]bool{
	"x509": true, "s3": true, "utf-8": true, "utf8": true, "base64": true, "sha256": true, "oauth2": true, "http2": true, "ipv4": true, "ipv6": true,
}

// smtpErrorCodes are the error codes of SMTP that HTTP does not have.
var smtpErrorCodes = []int{432, 450, 452, 454, 455, 521, 530, 534, 535, 538, 550, 551, 552, 553, 554, 555, 556}

var (
	// enhancedSMTPCode matches a code such as "550 5.1.1" (RFC 3463) at the start of a text.
	enhancedSMTPCode = regexp.MustCompile(`^[45]\d\d[ -][45]\.\d{1,3}\.\d{1,3}`)
	// beforeStatus, beforeExit and beforeSQLState match the words that announce a code.
	beforeStatus   = regexp.MustCompile(`(?i)(http|https|http/…|smtp|status|code|error|response|answered|returned|responded|replied|got)( with| of| was| is)?"?[ :=(\[]{1,3}$`)
	beforeExit     = regexp.MustCompile(`(?i)exit(ed with)? (status|code):? $`)
	beforeSQLState = regexp.MustCompile(`(?i)sqlstate[ :=\[]{1,2}$`)
)

const (
	// sqlStateLen is the length of a SQLSTATE. No status code is longer.
	sqlStateLen = 5
	// announcementBytes is how much of the text before a number is searched for words that announce a code.
	announcementBytes = 32
)

// statusCodeLen returns the length of the status code at the start of a text, or 0. A number is one only if the words
// around it say so: "HTTP 404" has one, but "order 404" has none. before is the text of the group up to here.
func statusCodeLen(before, text string) int {
	if !isASCIIDigit(text[0]) {
		return 0
	}
	if n := len(enhancedSMTPCode.FindString(text)); n > 0 && !continuesNumber(text[n:]) {
		return n
	}
	word := text[:wordLen(text)]
	after := text[len(word):]
	if len(word) > sqlStateLen || continuesNumber(after) {
		return 0
	}
	before = before[max(len(before)-announcementBytes, 0):]
	if isSQLState(before, word) || isExitCode(before, word) || isProtocolStatus(before, word, after) {
		return len(word)
	}
	return 0
}

func isSQLState(before, word string) bool {
	return len(word) == sqlStateLen && beforeSQLState.MatchString(before)
}

func isExitCode(before, word string) bool {
	code, err := strconv.Atoi(word)
	return err == nil && code <= 255 && beforeExit.MatchString(before)
}

func isProtocolStatus(before, word, after string) bool {
	code, err := strconv.Atoi(word)
	if err != nil || len(word) != 3 {
		return false
	}
	phrase := http.StatusText(code) // such as "Not Found"
	if phrase == "" && !slices.Contains(smtpErrorCodes, code) {
		return false
	}
	atStartOfMessage := before == "" || strings.HasSuffix(before, ": ")
	beginsErrorReply := atStartOfMessage && code >= 400 && strings.HasPrefix(after, " ")
	phraseFollows := phrase != "" && strings.HasPrefix(strings.TrimLeft(after, " :("), phrase)
	return beginsErrorReply || phraseFollows || beforeStatus.MatchString(before)
}

// continuesNumber reports whether a text continues the number before it, as in 404.5 or 404ms.
func continuesNumber(text string) bool {
	if wordLen(text) > 0 {
		return true
	}
	return len(text) > 1 && strings.IndexByte(numberSeparators, text[0]) >= 0 && isASCIIDigit(text[1])
}

func isASCIIDigit(b byte) bool { return b >= '0' && b <= '9' }
