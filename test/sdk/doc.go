// Package sdk tests what users of the Go SDK see, with a real engine.
package sdk
