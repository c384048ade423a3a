// Package sdkmail sends emails over SMTP from job handlers and flow steps. The built-in worker uses the same mailer.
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
// A [Mailer] pools connections, and adapts to the server's rate and connection limits. When a sending quota is
// exhausted, it postpones all emails without using up their jobs' attempts. To postpone them across all workers, list
// the provider in JobOptions.Uses, with a resource name that starts with "smtp/". Flows cannot set Uses, so each worker
// postpones flow steps independently.
//
// A rejection whose meaning is unclear holds at most one campaign: the emails of one kind and sender in one run or
// series. Single jobs of one kind and sender count as one campaign.
//
// The guide docs/campaigns.md shows a whole campaign, and docs/campaign-reference.md shows how to test and repair it.
// cmd/worker/README.md has the rules for rejected emails and quotas.
package sdkmail
