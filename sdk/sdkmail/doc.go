// Package sdkmail sends emails over SMTP from the handlers of jobs and the steps of flows. It is the mailer of the
// ready-made worker.
//
//	mailer, err := sdkmail.New(sdkmail.Config{Addr: "smtp.example.com:587", User: user, Password: password, From: from})
//	...
//	defer mailer.Close()
//
//	Offer.Handle(worker, func(ctx context.Context, p Person) (sdkmail.Receipt, error) {
//		return mailer.Send(ctx, sdkmail.Message{To: []string{p.Email}, Subject: subject, Text: text, Unsubscribe: p.LeaveURL})
//	})
//
// Send one email in each job or step, and return the error of [Mailer.Send], wrapped or as it is. The error tells the
// engine whether to retry the job, to postpone it, or to fail it permanently.
//
// A [Mailer] keeps connections open, and finds the rate and the number of connections that the server allows. When a
// quota is used up, it holds back all emails without using up their attempts. If the jobs name the provider in
// JobOptions.Uses, with a name that begins with "smtp/", the engine holds them back for all workers. A flow cannot have
// Uses, so its steps are held back by each worker separately.
//
// The guide docs/campaigns.md shows a whole campaign.
package sdkmail
