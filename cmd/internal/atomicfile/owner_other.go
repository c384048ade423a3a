//go:build !unix

package atomicfile

import "os"

// copyOwner does nothing, since a new file gets its rights from its folder.
func copyOwner(*os.File, os.FileInfo) error { return nil }
