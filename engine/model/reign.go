package model

// Reign identifies one leadership of one engine. The leader's transactions pass it to the fence, which fails them once
// a newer leader has taken over (I6).
type Reign struct {
	Epoch    uint64
	Timeline int32 // the timeline of Postgres at the takeover; it changes when a standby is promoted
}
