// Package silent tests failures that close no connection and return no error: dropped packets, a dead name server and a hung disk.
// Killing a process does not show these, because the kernel then closes its sockets.
//
// These are the things that Heddle waits for. TestSilentFailures makes each of them silent:
//
//	who                  waits for                                           row
//	engine               Postgres: pools, listener and probe                 postgres, leader-postgres
//	Postgres, a pooler   an engine that has abandoned its connection         postgres, pgbouncer
//	follower             the leader: forwarded calls, probes, votes          machine, leader-port
//	leader               followers: replication, status                      machine, leader-outgoing
//	worker, client, CLI  an engine: dials, calls, long polls, streams        machine, leader-port, application
//	engine               a worker or client                                  application
//	proxy                an engine                                           nginx, haproxy, caddy
//	all of them          name servers                                        dns
//	Raft node            its disk                                            disk
//
// Each row runs in its own network, mount and process namespaces, which needs Linux and root. To run one:
//
//	HEDDLE_TEST=all go test -C test ./cluster/silent -timeout 30m -v -run /nginx
package silent
