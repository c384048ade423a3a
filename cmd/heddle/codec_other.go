//go:build !unix

package main

import "os"

// copyAccess does nothing here, where a new file takes its rights from its folder.
func copyAccess(*os.File, string) error { return nil }
