package main

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
)

var (
	constantName = regexp.MustCompile(`\b((?:Flag|State|APIState|Outcome|Mark|Fate|Cascade)[A-Z]\w*)\(\)`)
	outcomeSet   = regexp.MustCompile(`\((Outcome\w+)\(\) \| (Outcome\w+)\(\)\)`)
	goComment    = regexp.MustCompile(`(?m)^\s*//.*`)
	cutOffTest   = regexp.MustCompile(`\bHasFlagCutOff\(([\w.]+)\)`)
	// bareNumber matches a column or a flag that is combined with a number, and a test of the sign bit.
	bareNumber = regexp.MustCompile(`(flags(, 0)?|\bFlag[A-Z]\w*\(\))\)* *([&|#]|=|<>) *[~(]*[1-9]\d*|flags(, 0\))? *(<|>=) *0`)
	// bareValue matches a state, outcome, mark or fate that is compared with a number, set to one, or selected as one.
	bareValue = regexp.MustCompile(`(\b|_)(state|outcome|mark|fate)( \+ 0|, \w+(\(\))?\))? *([&=<>!]+|(NOT )?IN|WHEN) *\(?(\w+\(\), )*\d+|\b\d+::int2 AS (state|outcome)\b`)
)

const whereNamesAre = "see tools/sqlflags/constants.go"

// expand replaces the names of constants in SQL with their values.
func expand(sql string, values map[string]int64) (string, error) {
	if found := bareNumber.FindString(sql); found != "" {
		return "", fmt.Errorf("%q refers to a flag by number; use its name, such as FlagFlow(); %s", found, whereNamesAre)
	}
	if found := bareValue.FindString(goComment.ReplaceAllString(sql, "")); found != "" {
		return "", fmt.Errorf("%q refers to a value by number; use its name, such as StateEnded() or OutcomeFailed(); %s", found, whereNamesAre)
	}
	for _, match := range constantName.FindAllStringSubmatch(sql, -1) {
		if _, known := values[match[1]]; !known {
			return "", fmt.Errorf("%s is not a known constant; %s", match[1], whereNamesAre)
		}
	}
	sql = cutOffTest.ReplaceAllString(sql, "$1 < 0")
	sql = outcomeSet.ReplaceAllStringFunc(sql, func(set string) string {
		names := outcomeSet.FindStringSubmatch(set)
		return strconv.FormatInt(values[names[1]]|values[names[2]], 10)
	})
	return constantName.ReplaceAllStringFunc(sql, func(call string) string {
		value := values[constantName.FindStringSubmatch(call)[1]]
		if value == math.MinInt32 {
			return "(1 << 31)" // a minus sign could merge with the operator before it
		}
		return strconv.FormatInt(value, 10)
	}), nil
}
