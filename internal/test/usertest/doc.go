// Package usertest tests what users of the Go SDK see, with a real engine.
package usertest
