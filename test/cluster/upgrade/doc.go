// Package upgrade tests that the flows which an earlier release has stored go on, also while workers of both releases
// take turns.
//
// testdata/record.sh has run the program in testdata/flows with release 4255b40. It has dumped the tables while the
// flows were in every state, and kept the ledger with which that release has then finished them.
package upgrade
