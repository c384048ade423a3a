package output

import (
	"os"

	"golang.org/x/sys/windows"
)

// useEscapes asks a console to obey escape sequences, and reports whether it does. Otherwise it
// would show them as text.
func useEscapes(f *os.File) bool {
	console := windows.Handle(f.Fd())
	var mode uint32
	if windows.GetConsoleMode(console, &mode) != nil {
		return false
	}
	return windows.SetConsoleMode(console, mode|windows.ENABLE_PROCESSED_OUTPUT|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}
