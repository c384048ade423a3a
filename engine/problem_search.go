package engine

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/access"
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
	// Any token counts as in use for tokenIdle after its last call.
	tokenIdle = 10 * time.Minute
	// deployTime is how long after the first use of its successor a token may be used without that being a sign of a forgotten holder.
	deployTime = time.Hour
)

// problemSearch returns what the search for problems needs to know from this engine's memory.
func (e *Engine) problemSearch() model.ProblemSearch {
	knowsWorkers := e.node.Status().Dispatching
	serves := func(queue, kind string) (polled, handled bool) {
		if !knowsWorkers {
			return true, true
		}
		served := e.scheduler().Serving(queue, kind)
		return served.Queue, served.Kind
	}
	now := time.Now()
	expiries := e.tokenExpiries(now)
	if identity := e.cluster.Identity(); identity != nil {
		from, until := identity.Validity()
		expiries = append(expiries, certificateExpiries(e.cluster.Here().GetNode(), from, until, now)...)
		expiries = append(expiries, caExpiries(identity.FirstExpiringCA(), now)...)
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
			congestion.Cause = "all concurrency slots of " + r.Name + " are taken"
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
		if expiry, matters := expiryOfToken(token, now); matters {
			expiries = append(expiries, expiry)
		}
	}
	return expiries
}

// expiryOfToken returns the end of a token, and whether that is a problem now.
func expiryOfToken(token access.ExpiringToken, now time.Time) (expiry model.Expiry, matters bool) {
	expiry = model.Expiry{
		Subject: token.Name, What: "The token " + token.Name, At: token.Expires, Queues: token.Scope.Queues(),
		WarnFrom: startOfNotice(token.AddedAfter, token.Expires), WayOut: `make a new one with "heddle token rotate", or delete it if nobody needs it`,
	}
	isValid := now.Before(token.Expires)
	isShortLived := token.Expires.Sub(token.AddedAfter) < expiryNotice
	switch {
	case token.HasSuccessor:
		if !isShortLived {
			expiry.WarnFrom = token.Expires.Add(-replacedNotice)
		}
		expiry.WayOut = "the token was rotated, but a client seems to still use the old one; give that client the new token, and delete the old line from the token file"
		hasOutlastedDeploy := token.LastUsed.After(token.SuccessorFirstUsed.Add(deployTime)) // also if the successor is unused
		matters = isValid && hasOutlastedDeploy && (!isShortLived || token.LastUsed.After(expiry.WarnFrom))
	case isShortLived: // it was made to end soon, so only a use near its end counts
		matters = isValid && token.LastUsed.After(expiry.WarnFrom)
	default:
		expiry.OnlyIfSubmitting = token.LastUsed.IsZero()
		matters = now.Sub(token.Expires) < expiredNotice
	}
	isInUse := now.Sub(token.LastUsed) < tokenIdle && token.LastUsed.After(expiry.WarnFrom)
	matters = (matters || isInUse) && now.After(expiry.WarnFrom)
	if token.SuccessorAddedAfter.After(expiry.WarnFrom) { // the problem is not older than the rotation
		expiry.WarnFrom = token.SuccessorAddedAfter
	}
	return expiry, matters
}

// startOfNotice returns when the end of a token or certificate becomes a problem. One with a short life is renewed late, so it
// counts only in the last fifth of that. validFrom is zero if it is not known.
func startOfNotice(validFrom, validUntil time.Time) time.Time {
	return validUntil.Add(-min(expiryNotice, validUntil.Sub(validFrom)/5))
}

// certificateExpiries returns the certificate of a node if its end is near.
func certificateExpiries(node string, validFrom, validUntil, now time.Time) []model.Expiry {
	warnFrom := startOfNotice(validFrom, validUntil)
	if now.Before(warnFrom) {
		return nil
	}
	return []model.Expiry{{
		Subject: node, What: "The certificate of " + node, At: validUntil, WarnFrom: warnFrom,
		WayOut: "replace the certificate files; the engine reloads them automatically",
	}}
}

// caExpiries returns a CA certificate if its end is near. ca may be nil.
func caExpiries(ca *x509.Certificate, now time.Time) []model.Expiry {
	if ca == nil {
		return nil
	}
	warnFrom := startOfNotice(ca.NotBefore, ca.NotAfter)
	if now.Before(warnFrom) {
		return nil
	}
	return []model.Expiry{{
		Subject: ca.Subject.String(), What: "The CA certificate " + ca.Subject.String(), At: ca.NotAfter, WarnFrom: warnFrom,
		WayOut: "if it is an intermediate CA, renew it and the engines' certificates; otherwise add a new CA to the CA file of every engine, worker and client, and then give each engine a certificate from it",
	}}
}
