// Package conformance checks that an SDK or a worker in any language keeps Heddle's promises. README.md says how to
// run it on yours, and case_test.go what a case may contain.
//
//	suite ── commands, effects ── actor ──▶ proxy ──▶ engine
//	  └─────────────────────────────────────────────────▲
//
// A stage is a queue with its actors and their proxies. A play is one run of a case on a stage.
package conformance
