package main

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
)

var (
	flagName   = regexp.MustCompile(`\b(Flag[A-Z]\w*)\(\)`)
	cutOffTest = regexp.MustCompile(`\bHasFlagCutOff\(([\w.]+)\)`)
	// bareNumber matches a column or a flag that is combined with a number, and a test of the sign bit.
	bareNumber = regexp.MustCompile(`(flags(, 0)?|\bFlag[A-Z]\w*\(\))\)* *([&|#]|=|<>) *[~(]*[1-9]\d*|flags(, 0\))? *(<|>=) *0`)
)

// expand replaces the names of flags in SQL with their values.
func expand(sql string, values map[string]int64) (string, error) {
	if found := bareNumber.FindString(sql); found != "" {
		return "", fmt.Errorf("%q refers to a flag by number; use its name from %s, such as FlagFlow()", found, flagFiles[0])
	}
	for _, match := range flagName.FindAllStringSubmatch(sql, -1) {
		if _, known := values[match[1]]; !known {
			return "", fmt.Errorf("%s is not a flag; use a name from %s", match[1], flagFiles[0])
		}
	}
	sql = cutOffTest.ReplaceAllString(sql, "$1 < 0")
	return flagName.ReplaceAllStringFunc(sql, func(call string) string {
		value := values[flagName.FindStringSubmatch(call)[1]]
		if value == math.MinInt32 {
			return "(1 << 31)" // a minus sign could merge with the operator before it
		}
		return strconv.FormatInt(value, 10)
	}), nil
}
