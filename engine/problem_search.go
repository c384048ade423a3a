package engine

import (
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

const (
	// stalledAfter is how long a queue may stand still before that is a problem.
	stalledAfter = 5 * time.Minute
	// maxHoldersRead bounds the running jobs by which a congestion is judged.
	maxHoldersRead = 100

	// expiryNotice is how long before its end a token or certificate is a problem. For a token that has a successor, it is
	// replacedNotice, which leaves half of a rotation's usual time for the deploy.
	expiryNotice   = 7 * 24 * time.Hour
	replacedNotice = 12 * time.Hour
	// A token without a successor stays a problem for expiredNotice after its end, since its holders may have given up.
	expiredNotice = 24 * time.Hour
	// A token with a successor counts as in use for replacedIdle after its last call.
	replacedIdle = 10 * time.Minute
)

// problemSearch returns what the search for problems needs to know from this engine's memory.
func (e *Engine) problemSearch() model.ProblemSearch {
	serves := func(queue, kind string) (polled, handled bool) {
		served := e.scheduler().Serving(queue, kind)
		return served.Queue, served.Kind
	}
	now := time.Now()
	expiries := e.tokenExpiries(now)
	if identity := e.cluster.Identity(); identity != nil {
		from, until := identity.Validity()
		expiries = append(expiries, certificateExpiries(e.cluster.Here().GetNode(), from, until, now)...)
	}
	return model.ProblemSearch{Serves: serves, Congestion: e.congestionBefore, StalledAfter: stalledAfter, Expiries: expiries}
}

// congestionBefore returns the places of a limit, or else the slots, that a due job is waiting for. Only the leader knows them.
func (e *Engine) congestionBefore(due *heddlev1.Job) (congestion model.Congestion) {
	scheduler := e.scheduler()
	resources, err := scheduler.KeptBackBy(due)
	if err != nil || slices.ContainsFunc(resources, func(r dispatch.Resource) bool { return r.OpensIn > 0 || r.Crowded }) {
		return congestion
	}
	for _, r := range resources {
		if holders, _ := scheduler.Holders(r.Name, maxHoldersRead); r.Full && len(holders) > 0 {
			congestion.Cause = "all places at " + r.Name + " are taken"
			for _, holder := range holders {
				congestion.Holders = append(congestion.Holders, holder.Job)
			}
			return congestion
		}
	}
	if scheduler.Serving(due.GetQueue(), due.GetKind()).Free {
		return congestion
	}
	congestion.Cause = "all slots of its workers are taken"
	for _, session := range e.node.Sessions() {
		if slices.Contains(session.Queues, due.GetQueue()) && slices.Contains(session.Kinds, due.GetKind()) {
			for _, lease := range e.node.SessionLeases(session.ID, maxHoldersRead-len(congestion.Holders)) {
				congestion.Holders = append(congestion.Holders, lease.Job)
			}
		}
		if len(congestion.Holders) >= maxHoldersRead {
			break
		}
	}
	return congestion
}

// tokenExpiries returns the tokens whose end is near, unless they are known to be out of use.
func (e *Engine) tokenExpiries(now time.Time) (expiries []model.Expiry) {
	for _, token := range e.gate.ExpiringTokens() {
		expiry := model.Expiry{Subject: token.Name, What: "The token " + token.Name, At: token.Expires, Queues: token.Scope.Queues()}
		var matters bool
		if token.HasSuccessor {
			expiry.WarnFrom = token.Expires.Add(-replacedNotice)
			expiry.WayOut = "it has been rotated, but somebody still uses the old one; give them the new token"
			matters = now.Sub(token.LastUsed) < replacedIdle
		} else {
			expiry.WarnFrom = token.Expires.Add(-expiryNotice)
			expiry.WayOut = `make a new one with "heddle token rotate", or delete it if nobody needs it`
			expiry.OnlyIfSubmitting = token.LastUsed.IsZero()
			matters = now.Sub(token.Expires) < expiredNotice || now.Sub(token.LastUsed) < replacedIdle
		}
		if matters && now.After(expiry.WarnFrom) {
			expiries = append(expiries, expiry)
		}
	}
	return expiries
}

// certificateExpiries returns the certificate of a node if its end is near. One with a short life is renewed late, so it
// counts only in the last fifth of that.
func certificateExpiries(node string, validFrom, validUntil, now time.Time) []model.Expiry {
	warnFrom := validUntil.Add(-min(expiryNotice, validUntil.Sub(validFrom)/5))
	if now.Before(warnFrom) {
		return nil
	}
	return []model.Expiry{{
		Subject: node, What: "The certificate of " + node, At: validUntil, WarnFrom: warnFrom,
		WayOut: "replace its files, which the engine reads again by itself",
	}}
}
