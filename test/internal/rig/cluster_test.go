package rig

import "testing"

// No node listens yet, so only a reservation keeps their addresses apart. Without one, 400 random ports
// almost always contain a duplicate.
func TestNodesThatAreDownKeepTheirAddresses(t *testing.T) {
	taken := map[string]bool{}
	for range 4 {
		cluster := &Cluster{Net: NewNetwork(), Direct: true}
		t.Cleanup(cluster.Net.Close)
		err := cluster.Found(100)
		if err != nil {
			t.Fatal(err)
		}
		for _, node := range cluster.Nodes {
			if taken[node.Listen] {
				t.Fatalf("two nodes have the address %s", node.Listen)
			}
			taken[node.Listen] = true
		}
	}
}
