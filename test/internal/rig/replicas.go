package rig

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// replicaWays has the database name the proxy of a replica in place of the address at
// which it listens: others then take the way on which their links can be hurt.
const replicaWays = `
CREATE TABLE rig_ways (listen text PRIMARY KEY, proxy text NOT NULL);
CREATE FUNCTION rig_way() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.addresses := ARRAY(SELECT proxy FROM heddle.rig_ways WHERE listen = ANY (NEW.addresses));
    RETURN NEW;
END $$;
CREATE TRIGGER rig_way BEFORE INSERT ON replicas FOR EACH ROW EXECUTE FUNCTION rig_way()`

// leadReplicas makes a proxy for the port at which other replicas call a node.
func (c *Cluster) leadReplicas(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, c.Postgres)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if _, err := conn.Exec(ctx, "SET search_path = heddle; "+replicaWays); err != nil {
		return fmt.Errorf("lead replicas through proxies: %w", err)
	}
	for _, n := range c.Nodes {
		n.members, err = c.Net.reserveAddr()
		if err != nil {
			return err
		}
		way, err := c.Net.Proxy(n.ID, n.members)
		if err != nil {
			return err
		}
		if _, err := conn.Exec(ctx, "INSERT INTO rig_ways VALUES ($1, $2)", n.members, way.Addr()); err != nil {
			return fmt.Errorf("lead replicas through proxies: %w", err)
		}
	}
	return nil
}
