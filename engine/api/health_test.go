package api

import "testing"

func TestReadinessOmitsDatabaseDetails(t *testing.T) {
	const connect = "failed to connect to `user=shop database=orders`: 10.0.0.7:5432 (db1): connection refused"
	for problem, want := range map[string]string{
		connect:                               "the cluster has a problem",
		"the leader is not ready: " + connect: "the leader is not ready",
		`postgres: password authentication failed for user "shop"`:             "password authentication failed",
		"dispatch is suspended: postgres: permission denied for schema orders": "dispatch is suspended; permission denied",
	} {
		want += `; "heddle cluster status" has the details`
		if got := withoutDetails(problem); got != want {
			t.Errorf("%s: got %q, want %q", problem, got, want)
		}
	}
}
