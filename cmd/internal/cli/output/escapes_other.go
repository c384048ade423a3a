//go:build !windows

package output

import "os"

// useEscapes reports whether a terminal obeys escape sequences. Only Windows has to be asked.
func useEscapes(*os.File) bool { return true }
