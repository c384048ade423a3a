package db

// The statements about the outbox that travel in pipelines.
const (
	PutDeliveriesSQL    = putDeliveries
	CancelDeliverySQL   = cancelDelivery
	MarkDeliveredSQL    = markDelivered
	AnswerCallsSQL      = answerCalls
	RemoveDeliveriesSQL = removeDeliveries
	DelayDeliveriesSQL  = delayDeliveries
	ResumeDelayedSQL    = resumeDelayed
	ResumeLanesSQL      = resumeLanes
)
