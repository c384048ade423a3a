// Package mailtest has the mail servers for the tests of sdkmail and the ready-made worker, and a strict parser of emails.
// The servers listen on loopback, and their goroutines end with the test that started them.
package mailtest
