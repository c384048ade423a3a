// Package faults holds tests that hurt one engine: engines and workers are
// processes of test/internal/rig, killed with -9, on a real PostgreSQL that is killed
// too, filled up, or told another time. test/internal/oracle judges afterwards
// whether every promise was kept, from the journals that the workers wrote and
// from the tables. Clusters of several engines are hurt in test/cluster/chaos.
package faults
