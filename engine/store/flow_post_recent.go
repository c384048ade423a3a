package store

import (
	"errors"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxRecentAddressees bounds the memory of recentAddressees. Beyond it, the earlier entries are forgotten.
const maxRecentAddressees = 10_000

// errAddresseeChanged says that Post has locked the expected flow, but that the message is for another one. It needs a new
// transaction, since a second lock could be out of order.
var errAddresseeChanged = errors.New("the message's recipient is no longer the flow that this transaction locked")

// recentAddressees remembers which flow has got the last message of a sender to an address. Post can then lock that flow
// in the round trip in which it looks the address up. A wrong entry only costs time.
type recentAddressees map[senderAndAddress]recentAddressee

type recentAddressee struct {
	flow      uid.Job
	messageID string
	// lookup is the row of FindAddressees for that message. It is nil if the message has shared its transaction.
	lookup db.Record
}

// expectedLookup returns the expectation of FindAddressees for the next message. The row stays the same while the flow
// is open, unless its first child has made it part of a graph, or the message is a repeat.
func (recent *recentAddressee) expectedLookup(h *hop, posts []model.Post) expectation {
	if recent.lookup == nil || posts[0].ID == recent.messageID { // only a single message has a lookup
		return expectation{}
	}
	root := h.rootsReadAhead([]uid.Workflow{recent.flow.Workflow})
	isGraph := len(root.rows) > 0
	return expectation{isKnown: root.isKnown && isGraph == db.FindAddresseesQuery.View(recent.lookup).Graph(), rows: []db.Record{recent.lookup}}
}

// senderAndAddress includes the sender, so that nobody locks a flow to which they have never been allowed to post.
type senderAndAddress struct {
	sender string
	key    string
	to     uid.Job
}

func senderAndAddressOf(post *model.Post) senderAndAddress {
	return senderAndAddress{sender: post.By, key: post.Key, to: post.To}
}

func (recent recentAddressees) put(post *model.Post, addressee recentAddressee) {
	if len(recent) >= maxRecentAddressees {
		clear(recent)
	}
	recent[senderAndAddressOf(post)] = addressee
}

// takeExpectedAddressee returns and forgets the flow that a single message is probably for. It expects none for several
// messages: they share their round trips, and one wrong entry would make all of them start over.
func (s *Store) takeExpectedAddressee(posts []model.Post) (addressee recentAddressee, ok bool) {
	if len(posts) != 1 {
		return recentAddressee{}, false
	}
	key := senderAndAddressOf(&posts[0])
	addressee, ok = s.recentAddressees[key]
	delete(s.recentAddressees, key)
	if !ok || s.maybeLockedRuns[addressee.flow.Workflow] {
		return recentAddressee{}, false
	}
	return addressee, true
}
