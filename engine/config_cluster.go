package engine

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/heddle-io/heddle/internal/network/loopback"
	"github.com/heddle-io/heddle/raftsched"
)

// maxClusterExpect is the highest allowed Config.ClusterExpect. Each further voter makes every grant slower.
const maxClusterExpect = 9

// clusterNodeID matches the ids that members of a cluster may have. They appear in certificates and addresses.
var clusterNodeID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// validateCluster checks the fields that concern the network and other nodes.
func (c Config) validateCluster(fault func(format string, args ...any)) {
	c.validateOwnAddresses(fault)
	c.validatePeers(fault)
	c.validateTLS(fault)
	if _, err := raftsched.Profile(c.RaftProfile); err != nil {
		fault("RaftProfile: %w", err)
	}
}

// validateOwnAddresses checks Listen and Advertise, and that nothing is set which needs a missing Listen.
func (c Config) validateOwnAddresses(fault func(format string, args ...any)) {
	if c.Listen != "" {
		c.validateListen(fault)
	} else {
		for _, f := range []struct {
			name  string
			given bool
		}{
			{"Advertise", c.Advertise != ""}, {"Peers", len(c.Peers) > 0}, {"ClusterExpect", c.ClusterExpect != 0},
			{"TLSCert", c.TLSCert != "" || c.TLSKey != "" || c.TLSCA != ""},
		} {
			if f.given {
				fault("%s: set, but Listen is empty; other nodes can only reach this one at a Listen address of its own", f.name)
			}
		}
	}
	if c.Advertise != "" {
		if host, port, err := splitAddr(c.Advertise); err != nil {
			fault("Advertise: %w", err)
		} else if isWildcardHost(host) || hasZone(host) || port == 0 {
			fault("Advertise: %q is not an address that others can call; give the host:port at which they reach this node", c.Advertise)
		}
	}
}

// validatePeers checks Peers and ClusterExpect, and that this node can be a member beside them.
func (c Config) validatePeers(fault func(format string, args ...any)) {
	for i, p := range c.Peers {
		if host, port, err := splitAddr(p); err != nil {
			fault("Peers: %w", err)
		} else if isWildcardHost(host) || hasZone(host) || port == 0 {
			fault("Peers: %q is not an address that can be called; give the host:port of a node", p)
		} else if slices.Contains(c.Peers[:i], p) {
			fault("Peers: %q is listed twice", p)
		}
	}
	if len(c.Peers) > 0 && c.Ephemeral {
		fault("Peers: an ephemeral engine does not persist its Raft votes, so it cannot be a member of a cluster; give it a DataDir")
	}
	switch own, known := c.ownAddr(); {
	case c.ClusterExpect < 0 || c.ClusterExpect > maxClusterExpect:
		fault("ClusterExpect: %d is not between 0 and %d", c.ClusterExpect, maxClusterExpect)
	case c.ClusterExpect > 1 && len(c.Peers) == 0:
		fault("ClusterExpect: %d nodes should form a cluster, but Peers is empty; list the addresses of all of them", c.ClusterExpect)
	case c.ClusterExpect > 1 && known && !slices.ContainsFunc(c.Peers, func(p string) bool { return p != own }):
		fault("Peers: only this node, %q, is listed, but ClusterExpect is %d; add the addresses of the others", own, c.ClusterExpect)
	}
	if (len(c.Peers) > 0 || c.TLSCA != "") && !clusterNodeID.MatchString(c.NodeID) {
		fault("NodeID: %q is not usable in a cluster; use only letters, digits, dots, dashes and underscores", c.NodeID)
	}
}

// validateTLS checks that the certificates and keys that belong together are all set.
func (c Config) validateTLS(fault func(format string, args ...any)) {
	if (c.TLSCert == "") != (c.TLSKey == "") {
		fault("TLSCert: certificate %q and key %q must be set together", c.TLSCert, c.TLSKey)
	}
	if (c.PublicTLSCert == "") != (c.PublicTLSKey == "") {
		fault("PublicTLSCert: certificate %q and key %q must be set together", c.PublicTLSCert, c.PublicTLSKey)
	}
	if c.PublicTLSCert != "" && c.TLSCert == "" {
		fault("PublicTLSCert: %q is set, but TLSCert is not; if this engine has only one certificate, set TLSCert and TLSKey", c.PublicTLSCert)
	}
	if c.TLSCA != "" && c.TLSCert == "" {
		fault("TLSCA: %q is set, but TLSCert is not; set TLSCert and TLSKey too", c.TLSCA)
	}
	if len(c.Peers) > 0 && c.TLSCert != "" && c.TLSCA == "" {
		fault("TLSCA: empty; give the file of the CA that signed the certificates of the nodes")
	}
}

// timings returns the timings of RaftProfile. Validate has already refused an unknown profile.
func (c Config) timings() raftsched.Timings {
	t, _ := raftsched.Profile(c.RaftProfile)
	return t
}

func (c Config) validateListen(fault func(format string, args ...any)) {
	host, _, err := splitAddr(c.Listen)
	if err != nil {
		fault("Listen: %w", err)
		return
	}
	if !loopback.IsHost(host) && c.TLSCert == "" && !c.AllowPlaintext {
		fault("Listen: %q can be reached from other machines, so anybody there could read and change everything; "+
			"set TLSCert and TLSKey, or AllowPlaintext if you trust the network", c.Listen)
	}
	if (isWildcardHost(host) || hasZone(host)) && c.Advertise == "" && len(c.Peers) > 0 {
		fault("Advertise: empty, and other nodes cannot call the Listen address %q; give the host:port at which they reach this one", c.Listen)
	}
}

// warnings returns a sentence for each setting that is valid, but probably a mistake.
func (c Config) warnings() (warnings []string) {
	if n := c.ClusterExpect; n > 0 && n%2 == 0 {
		warnings = append(warnings, fmt.Sprintf("a cluster of %d nodes survives no more failures than one of %d; use an odd number of nodes", n, n-1))
	}
	listed := len(c.Peers)
	if own, ok := c.ownAddr(); ok && !slices.Contains(c.Peers, own) {
		listed++
	}
	if listed < c.ClusterExpect {
		warnings = append(warnings, fmt.Sprintf("%d nodes should form the cluster, but Peers lists only %d, including this one: %q", c.ClusterExpect, listed, c.Peers))
	}
	return warnings
}

// validateDiscover checks the addresses for Discover, and that no field is set which it excludes.
func (c Config) validateDiscover(fault func(format string, args ...any)) {
	if !c.Discover {
		if c.DiscoverListen != "" {
			fault("DiscoverListen: %q is set, but Discover is not", c.DiscoverListen)
		}
		if c.DiscoverAdvertise != "" {
			fault("DiscoverAdvertise: %q is set, but Discover is not", c.DiscoverAdvertise)
		}
		return
	}
	for _, f := range []struct {
		name  string
		value any
		given bool
	}{
		{"DataDir", c.DataDir, c.DataDir != ""}, {"Ephemeral", c.Ephemeral, c.Ephemeral},
		{"Peers", c.Peers, len(c.Peers) > 0}, {"ClusterExpect", c.ClusterExpect, c.ClusterExpect != 0},
	} {
		if f.given {
			fault("%s: %v cannot be combined with Discover; in discovery mode, engines keep all state in the database, so omit %s", f.name, f.value, f.name)
		}
	}
	if c.TLSCA != "" {
		fault("TLSCA: %q cannot be combined with Discover; in discovery mode, an engine gets a new name at each start, which no certificate can match, so omit TLSCA", c.TLSCA)
	}
	if c.DiscoverListen != "" {
		if _, _, err := splitAddr(c.DiscoverListen); err != nil {
			fault("DiscoverListen: %w", err)
		}
	}
	if c.DiscoverAdvertise == "" {
		return
	}
	if host, port, err := splitAddr(c.DiscoverAdvertise); err != nil {
		fault("DiscoverAdvertise: %w", err)
	} else if isWildcardHost(host) || port == 0 {
		fault("DiscoverAdvertise: %q is not an address that others can call; name a host and a port, such as 203.0.113.7:7401", c.DiscoverAdvertise)
	}
	if _, port, err := splitAddr(cmp.Or(c.DiscoverListen, ":0")); err == nil && port == 0 {
		fault("DiscoverAdvertise: %q is set, but the engine would listen on a random port; set DiscoverListen, such as :7401", c.DiscoverAdvertise)
	}
}
