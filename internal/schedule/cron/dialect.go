package cron

import (
	"fmt"
	"regexp"
	"strings"
)

// numberedWeekday finds a weekday that is given as a number. What follows / or # is a count.
var numberedWeekday = regexp.MustCompile(`(^|[,-])\d`)

// dialectWarning returns a warning if an expression looks like one of AWS or Quartz, and means something else there.
// Both demand a ? in one of the day fields, which gives them away. AWS has a year at the end, and no seconds.
func dialectWarning(expr string, s Spec) string {
	written := strings.Fields(expr)
	if len(written) < 5 {
		return ""
	}
	if len(written) == 6 && (written[2] == "?" || written[4] == "?") {
		warning := fmt.Sprintf("%q seems to end with a year, as on AWS, but Heddle reads the first of six fields as seconds: it runs %s; without the year, write %q",
			expr, s.Words(), strings.Join(written[:5], " "))
		if numberedWeekday.MatchString(written[4]) {
			warning += " and replace the weekday numbers with names, because 1 is Sunday on AWS and Monday here"
		}
		return warning
	}
	day, weekday := written[len(written)-3], written[len(written)-1]
	if day == "?" && numberedWeekday.MatchString(weekday) {
		return fmt.Sprintf("%q gives a weekday as a number, and 1 is Monday here but Sunday in Quartz and on AWS: it runs %s; write names, such as mon-fri or friL", expr, s.Words())
	}
	return ""
}
