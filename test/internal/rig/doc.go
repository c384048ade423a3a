// Package rig runs the processes of a whole Heddle on one machine, for tests that
// hurt them: engines, workers, and Postgres with or without a synchronous standby.
// The test binary is all of these processes: it starts itself, and an environment
// variable says which part the child plays, which Main does. Every link can go
// through a TCP proxy of this process:
//
//	workers, submitters, engines ──▶ proxy of each engine ──▶ engine (API and Raft)
//	engines                      ──▶ proxy of Postgres    ──▶ whichever server is primary
//
// Engines advertise their proxies, so that a proxy sees all that others want of
// a node, Raft included. Whose connection it is the proxy finds out from the
// operating system (on Linux: the socket's owner), which is how one link can be
// cut, in one direction or both, without root and without a word of it in the
// product. A cut link is silent: bytes wait, as they do for TCP when packets are
// dropped, and go on when it is healed. A link may be made to reset instead.
//
// Slow disks are made by a seccomp filter of the engine's process that hands
// its fsync calls to a supervisor here, which lets them wait (Linux, no root).
//
// What a test does with all of this is in test/cluster/faults, for one engine, and in
// test/cluster/chaos, for a cluster. test/internal/oracle judges afterwards.
package rig
