package main

import (
	"encoding/hex"
	"math/rand/v2"
	"time"
)

// The realistic pipeline has handlers that wait for another service, and return what they have received.
const (
	realisticPipeline = "pipeline-realistic"
	realisticSlots    = 100
	handlerTime       = 50 * time.Millisecond
	documentBytes     = 2000
)

// document is the result of a realistic handler.
type document struct {
	Value int
	Text  string
}

// fetchDocument takes handlerTime. The text is random, so that Postgres cannot compress it.
func fetchDocument(value int) document {
	time.Sleep(handlerTime)
	random := make([]byte, documentBytes/2)
	for i := range random {
		random[i] = byte(rand.Uint32())
	}
	return document{Value: value, Text: hex.EncodeToString(random)}
}

// idealTime returns how long the realistic pipeline would take if every slot always ran a handler.
func idealTime(items int) time.Duration {
	const stages = 2
	return time.Duration(stages*items) * handlerTime / realisticSlots
}
