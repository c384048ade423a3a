package tables

import (
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// WithDayPartitions rewrites a statement so that it reads the partitions of one day directly, in place of the tables finished_jobs,
// attempts, edges and payloads. Through the whole table, Postgres would lock the partitions of all days for each statement.
//
// It does so only if all ids are of the same day, and that day is yesterday, today or tomorrow. Those partitions exist,
// because retention keeps at least 48 hours. Otherwise it returns the statement as it is.
//
// The statement must call these tables by the aliases f, a, e and p.
func WithDayPartitions[SQL ~string](sql SQL, idLists ...[]uid.Workflow) SQL {
	day, isOneDay := commonDay(idLists)
	if !isOneDay {
		return sql
	}
	if today := DayOf(time.Now()); day < today-1 || day > today+1 {
		return sql
	}
	suffix := day.Suffix()
	text := strings.ReplaceAll(string(sql), " finished_jobs f", " finished_jobs"+suffix+" f")
	text = strings.ReplaceAll(text, " attempts a", " attempts"+suffix+" a")
	text = strings.ReplaceAll(text, " edges e", " edges"+suffix+" e")
	text = strings.ReplaceAll(text, " payloads p", " payloads"+suffix+" p")
	return SQL(text)
}

// commonDay returns the day that all ids are of. ok is false if they are of several days, or if there are none.
func commonDay(idLists [][]uid.Workflow) (day Day, ok bool) {
	var firstOfDay, firstOfNextDay uid.Workflow
	for _, ids := range idLists {
		for _, id := range ids {
			if !ok {
				ok = true
				day = DayOf(uid.Time(id))
				firstOfDay = day.First()
				firstOfNextDay = (day + 1).First()
			}
			if uid.Compare(id, firstOfDay) < 0 || uid.Compare(id, firstOfNextDay) >= 0 {
				return 0, false
			}
		}
	}
	return day, ok
}
