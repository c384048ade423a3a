package workfile

import "github.com/heddle-io/heddle/internal/campaign/placeholder"

// showsCells reports whether the rows of a list get the texts that a workbook shows. See placeholder.ShownKey.
func (e *Entry) showsCells() bool {
	if e.first != nil {
		return e.first.List.ShowsCells
	}
	return e.Kind == "smtp" || e.isSeriesList()
}

// addShown adds the text of a formatted cell to a row's Used.
func (l *listReader) addShown(used map[string]string, from tableRow, column string) {
	if !l.Rows.ShowsCells {
		return
	}
	if value, shown := from.Get(column), from.Shown(column); shown != value && shown != "" {
		used[placeholder.ShownKey(column, original(from, value))] = shown
	}
}

// copyShown copies the texts that addShown has added.
func copyShown(to, from map[string]string) {
	for key, text := range from {
		if placeholder.IsShownKey(key) {
			to[key] = text
		}
	}
}
