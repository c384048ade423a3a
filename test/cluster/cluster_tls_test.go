package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/cluster"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/network/port"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/test/harness"
)

func secure(c *engine.Config, f porttest.Files) { c.TLSCert, c.TLSKey, c.TLSCA = f.Cert, f.Key, f.CA }

// Three nodes with certificates do all that three without do; new files are
// taken over while they run.
func TestClusterWithTLS(t *testing.T) {
	t.Parallel()
	ca := porttest.New(t)
	files := make(map[string]porttest.Files)
	r := harness.NewCluster(t, func(c *engine.Config) {
		files[c.NodeID] = ca.Issue(t, c.NodeID, nil)
		secure(c, files[c.NodeID])
		c.Anonymous = engine.RoleAdmin // here it is about certificates
	}, "a", "b", "c")
	r.Start("a", "b", "c")
	r.AwaitMembers("a", "b", "c")
	r.AwaitVoters("a", "b", "c")
	leader, follower := r.Leader(), r.Follower()
	client := DialTLS(t, r.Engines[follower].Addr(), ca.Client())
	worker := client.Work(2, map[string]Handler{"k": ok})
	client.WantThrough(client.Put(Lone("k", "", nil))[0], stateSucceeded)

	await.Until(t, "all members answer each other", func() bool {
		res, err := client.Cluster.Status(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{}))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range res.Msg.GetMembers() {
			if m.GetState() == "" || m.GetTrouble() != "" || m.GetApi() != "https://"+m.GetAddress() {
				return false
			}
		}
		return len(res.Msg.GetMembers()) == 3
	})

	// Whoever cannot prove to be a node is none.
	meet := func(names string, asks string) error {
		id, err := port.LoadIdentity(names, port.Files(ca.Issue(t, names, nil)), nil)
		if err != nil {
			t.Fatal(err)
		}
		p := cluster.NewPeers(id, "", nil)
		defer p.Close()
		_, err = p.Meet(t.Context(), r.Engines[leader].Addr(), raftsched.Introduction{ID: asks, Address: "127.0.0.1:1"}, nil)
		return err
	}
	if err := meet("d", "d"); err != nil {
		t.Errorf("a node with a certificate: %v", err)
	}
	if err := meet("d", "a"); connect.CodeOf(err) != connect.CodePermissionDenied {
		t.Errorf("a node that gives itself out for another: %v", err)
	}
	bare := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client()}}
	defer bare.CloseIdleConnections()
	_, err := heddlev1connect.NewPeerServiceClient(bare, r.Engines[leader].URL()).Describe(t.Context(), connect.NewRequest(&heddlev1.PeerServiceDescribeRequest{}))
	if code := connect.CodeOf(err); code != connect.CodePermissionDenied && code != connect.CodeUnauthenticated {
		t.Errorf("a caller without a certificate: %v", err)
	}

	// New files: nobody notices.
	epoch := r.Status(leader).GetEpoch()
	serials := make(map[string]string)
	for id, f := range files {
		serials[id] = ca.IssueTo(t, f, id, nil).SerialNumber.String()
	}
	for id, e := range r.Engines {
		await.Until(t, id+" shows its new certificate", func() bool {
			conn, err := tls.Dial("tcp", e.Addr(), ca.Client())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			return conn.ConnectionState().PeerCertificates[0].SerialNumber.String() == serials[id]
		})
	}
	client.WantThrough(client.Put(Lone("k", "", nil))[0], stateSucceeded)
	worker.Stop()
	if s := r.Status(leader); s.GetEpoch() != epoch || s.GetLeader() != leader {
		t.Errorf("the leader changed with the certificates: %v", s)
	}
	if code, body := getTLS(t, ca, r.Engines[leader].URL()+"/metrics"); code != http.StatusOK || !strings.Contains(body, "heddle_certificate_not_after_seconds") ||
		!strings.Contains(body, "heddle_ca_not_after_seconds") {
		t.Errorf("metrics: %d, %s", code, body)
	}
}

func getTLS(t *testing.T, ca *porttest.Authority, url string) (int, string) {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: ca.Client()}
	defer transport.CloseIdleConnections()
	return HTTPGetWith(t, &http.Client{Transport: transport}, url)
}

// Nodes that do not fit the cluster's certificates say what is wrong.
func TestTLSRefusals(t *testing.T) {
	t.Parallel()
	ca, other := porttest.New(t), porttest.New(t)
	r := harness.NewCluster(t, func(c *engine.Config) { secure(c, ca.Issue(t, c.NodeID, nil)) }, "a")
	r.Start("a")
	r.Leader()
	for name, c := range map[string]struct {
		change func(*engine.Config)
		says   string
	}{
		"another CA":     {func(c *engine.Config) { secure(c, other.Issue(t, "b", nil)) }, "this node's --tls-ca did not sign that node's certificate"},
		"no certificate": {func(c *engine.Config) {}, "only accepts TLS"},
	} {
		b := r.Config("b", "127.0.0.1:0")
		c.change(&b)
		r.Configs["b"] = b
		t.Log(name)
		r.Start("b")
		r.AwaitTrouble("b", c.says)
		r.Stop("b")
	}

	config := harness.EngineConfig(t, Database(t))
	config.NodeID = "b"
	secure(&config, ca.Issue(t, "x", func(c *x509.Certificate) { c.DNSNames = []string{"x"} }))
	e, err := engine.New(config)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context()); err == nil || !strings.Contains(err.Error(), `does not name node "b"`) {
		t.Errorf("a node with another's certificate starts: %v", err)
	}
}
