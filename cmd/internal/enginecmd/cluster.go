package enginecmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/engines"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/rules/redundancy"
)

const clusterSynopsis = `cluster status|remove|transfer|adopt [flags]

  status           shows the nodes; exit code 1 if no leader is dispatching jobs
  remove ID        removes a node permanently; stop its engine afterwards
  transfer [ID]    makes another node the leader: ID, or the most up-to-date one
  adopt            takes over the database of the permanently lost cluster
                   named by --owner; jobs that were running there run again`

// clusterTime bounds one command.
const clusterTime = 20 * time.Second

type clusterFlags struct {
	engine string
	target dial.Target
	owner  string
	json   bool
}

// cluster shows or changes the cluster of engine nodes.
func (p program) cluster(ctx context.Context, args []string) error {
	var f clusterFlags
	fs := p.flags("cluster", clusterSynopsis)
	fs.StringVar(&f.engine, "engine", "http://127.0.0.1:7400", "`URL` of any node, or a name in ~/.config/heddle/engines.yaml")
	fs.StringVar(&f.target.Token, "token", "", "`token` to send, if the engine requires one")
	fs.StringVar(&f.target.CA, "tls-ca", "", "`file` with the CA certificate that signed the engine's certificate; default: the system's CAs")
	fs.StringVar(&f.target.Cert, "tls-cert", "", "`file` with a client certificate to send")
	fs.StringVar(&f.target.Key, "tls-key", "", "`file` with the private key for --tls-cert")
	fs.StringVar(&f.owner, "owner", "", "for adopt: `id` of the cluster that owns the database, as given in the error message")
	fs.BoolVar(&f.json, "json", false, "print the status as JSON")
	action, name, err := p.clusterArgs(fs, args)
	if err != nil {
		return err
	}
	f.target.Addrs = []string{f.engine}
	if engines.IsName(f.engine) {
		named, err := engines.Named(engines.Flags{Engine: f.engine, Token: f.target.Token, CA: f.target.CA, Cert: f.target.Cert, Key: f.target.Key}, p.env)
		if err != nil {
			return fmt.Errorf("--engine: %w", err)
		}
		f.target = named.Target
	}
	engine, err := f.target.Open()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTime)
	defer cancel()
	return f.target.Explain(p.clusterDo(ctx, engine.Cluster, f, action, name))
}

// clusterArgs reads the command line: the action and its name stand before, behind
// or between the flags.
func (p program) clusterArgs(fs *flag.FlagSet, args []string) (action, name string, err error) {
	var words []string
	for {
		for len(args) > 0 && !strings.HasPrefix(args[0], "-") {
			words, args = append(words, args[0]), args[1:]
		}
		if err := p.parse(fs, args); err != nil {
			return "", "", err
		}
		args = fs.Args()
		if len(args) == 0 {
			break
		}
	}
	usage := func(format string, args ...any) error {
		fmt.Fprintf(p.err, "engine cluster: "+format+"\n", args...)
		fs.Usage()
		return errUsage
	}
	words = append(words, "", "")
	action, name = words[0], words[1]
	switch {
	case action != "status" && action != "remove" && action != "transfer" && action != "adopt":
		return "", "", usage("%q is not one of status, remove, transfer, adopt", action)
	case action == "remove" && name == "":
		return "", "", usage(`remove needs the ID of a node; "heddle cluster status" lists them`)
	case len(words) > 4, name != "" && (action == "status" || action == "adopt"):
		return "", "", usage("unexpected argument %q", words[len(words)-3])
	case action == "adopt" && fs.Lookup("owner").Value.String() == "":
		return "", "", usage(`adopt needs --owner, the ID of the cluster that owns the database; "heddle cluster status" and the engine's log show it`)
	}
	return action, name, nil
}

func (p program) clusterDo(ctx context.Context, client heddlev1connect.ClusterServiceClient, f clusterFlags, action, name string) error {
	switch action {
	case "remove":
		if _, err := client.Remove(ctx, connect.NewRequest(&heddlev1.ClusterServiceRemoveRequest{Id: name})); err != nil {
			return err
		}
		fmt.Fprintf(p.out, "%s is no longer a member; stop its engine, and delete its data directory before you let it rejoin the cluster\n", name)
	case "transfer":
		res, err := client.Transfer(ctx, connect.NewRequest(&heddlev1.ClusterServiceTransferRequest{To: name}))
		if err != nil {
			return err
		}
		fmt.Fprintf(p.out, "%s leads\n", res.Msg.GetLeader())
	case "adopt":
		if _, err := client.Adopt(ctx, connect.NewRequest(&heddlev1.ClusterServiceAdoptRequest{Owner: f.owner})); err != nil {
			return err
		}
		fmt.Fprintln(p.out, "this cluster now owns the database; its leader takes over within seconds, "+
			`and stays on hold until "heddle cluster resume" if any job may have been running`)
	default:
		res, err := client.Status(ctx, connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{}))
		if err != nil {
			return err
		}
		if f.json {
			b, err := protojson.MarshalOptions{Multiline: true, EmitUnpopulated: true}.Marshal(res.Msg)
			if err != nil {
				return err
			}
			fmt.Fprintln(p.out, string(b))
		} else if err := p.showCluster(res.Msg); err != nil {
			return err
		}
		return ClusterTrouble(res.Msg)
	}
	return nil
}

// ShowCluster prints the status of a cluster for people.
func ShowCluster(w io.Writer, s *heddlev1.ClusterServiceStatusResponse) error {
	return program{out: w}.showCluster(s)
}

// ClusterTrouble returns why a cluster hands out no jobs, or nil if it does.
func ClusterTrouble(s *heddlev1.ClusterServiceStatusResponse) error {
	if !s.GetDispatching() {
		return noLeader(s)
	}
	if why := s.GetStalled(); why != "" {
		return errors.New("the cluster is not ready: " + why)
	}
	if s.GetOnHold() {
		return errors.New(`the cluster is on hold, so no job starts; "heddle status" says why, and "heddle cluster resume" ends the hold`)
	}
	return nil
}

// noLeader says why nothing is handed out, and what to do.
func noLeader(s *heddlev1.ClusterServiceStatusResponse) error {
	voters, up := 0, 0
	why := s.GetTrouble()
	for _, m := range s.GetMembers() {
		if m.GetId() == s.GetLeader() {
			why = cmp.Or(m.GetTrouble(), why)
		}
		if m.GetSuffrage() != heddlev1.Suffrage_SUFFRAGE_VOTER {
			continue
		}
		voters++
		if m.GetState() != "" {
			up++
		}
	}
	switch {
	case s.GetDiscover():
	case voters == 0:
		return errors.New("no cluster yet: " + cmp.Or(s.GetTrouble(), "this node is waiting for the other cluster nodes"))
	case up < int(s.GetQuorum()):
		return fmt.Errorf("no quorum: %d of %d voters are reachable, but %d are needed; start the other nodes, or check the network and firewalls if they are running (submissions and reads still work, but no job starts)", up, voters, s.GetQuorum())
	}
	return errors.New("no leader is dispatching jobs: " + cmp.Or(why, "no engine reports a cause; a leader election or failover normally ends within seconds"))
}

// showCluster prints the cluster for people.
func (p program) showCluster(s *heddlev1.ClusterServiceStatusResponse) error {
	if s.GetDiscover() {
		return p.showReplicas(s)
	}
	if s.GetClusterId() == "" {
		fmt.Fprintf(p.out, "node %s does not belong to a cluster yet\n", s.GetNode())
	} else {
		fmt.Fprintf(p.out, "cluster %s, epoch %d, term %d, leader %s, quorum %d of %d voters\n",
			s.GetClusterId(), s.GetEpoch(), s.GetTerm(), cmp.Or(s.GetLeader(), "unknown"), s.GetQuorum(), votersOf(s))
		fmt.Fprintf(p.out, "%d sessions, %d leases; %s\n", s.GetSessions(), s.GetLeases(), agreement(s.GetMembers()))
	}
	if len(s.GetMembers()) > 0 {
		fmt.Fprintln(p.out)
		w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "NODE\tROLE\tADDRESS\tLAG\tLAST CONTACT\tVERSION")
		for _, m := range s.GetMembers() {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", m.GetId(), role(m), m.GetAddress(), lag(m, s), contact(m), cmp.Or(m.GetVersion(), "?"))
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
	for _, m := range s.GetMembers() {
		if m.GetTrouble() != "" && m.GetId() != s.GetNode() {
			fmt.Fprintf(p.out, "\n%s: %s\n", m.GetId(), m.GetTrouble())
		}
	}
	p.showNotes(s)
	return nil
}

// showNotes prints what is wrong with the cluster and with the node that has answered, and where its database comes from.
func (p program) showNotes(s *heddlev1.ClusterServiceStatusResponse) {
	if warning := redundancy.Of(s).Warning; warning != "" {
		fmt.Fprintf(p.out, "\nwarning: %s\n", warning)
	} else if s.GetDiscover() && len(s.GetMembers()) == 1 {
		fmt.Fprintf(p.out, "\n%s\n", redundancy.OnlyEngine)
	}
	if s.GetMoved() != "" {
		fmt.Fprintf(p.out, "\n%s\n", s.GetMoved())
	}
	if s.GetTrouble() != "" {
		fmt.Fprintf(p.out, "\n%s: %s\n", s.GetNode(), s.GetTrouble())
	}
}

func votersOf(s *heddlev1.ClusterServiceStatusResponse) (n int) {
	for _, m := range s.GetMembers() {
		if m.GetSuffrage() == heddlev1.Suffrage_SUFFRAGE_VOTER {
			n++
		}
	}
	return n
}

func role(m *heddlev1.Member) string {
	switch {
	case m.GetLeader():
		return "leader"
	case m.GetState() == "":
		return "away"
	case m.GetSuffrage() == heddlev1.Suffrage_SUFFRAGE_NONVOTER:
		return "joining"
	}
	return m.GetState()
}

// lag is how many log entries a member is behind the leader.
func lag(m *heddlev1.Member, s *heddlev1.ClusterServiceStatusResponse) string {
	switch last := leaderIndex(s); {
	case m.GetLeader():
		return "-"
	case last == 0 || m.GetMatchIndex() == 0:
		return "?"
	default:
		return fmt.Sprint(last - min(last, m.GetMatchIndex()))
	}
}

func leaderIndex(s *heddlev1.ClusterServiceStatusResponse) uint64 {
	for _, m := range s.GetMembers() {
		if m.GetLeader() {
			return m.GetMatchIndex()
		}
	}
	return 0
}

func contact(m *heddlev1.Member) string {
	switch {
	case m.GetLeader():
		return "-"
	case m.GetLastContact() == nil:
		return "?"
	}
	d := m.GetLastContact().AsDuration()
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}

// agreement tells whether the members hold the same state, as far as they have
// looked at the same place of the log.
func agreement(members []*heddlev1.Member) string {
	at := make(map[uint64]map[string][]string) // by index and hash
	for _, m := range members {
		if m.GetCheckedIndex() == 0 {
			continue
		}
		if at[m.GetCheckedIndex()] == nil {
			at[m.GetCheckedIndex()] = make(map[string][]string)
		}
		by := at[m.GetCheckedIndex()]
		by[m.GetStateHash()] = append(by[m.GetStateHash()], m.GetId())
	}
	equal := 0
	for index, hashes := range at {
		if len(hashes) > 1 {
			return fmt.Sprintf("replicated state DIFFERS at entry %d: %v", index, hashes)
		}
		for _, ids := range hashes {
			equal = max(equal, len(ids))
		}
	}
	if equal < 2 {
		return "replicated state not compared yet"
	}
	return fmt.Sprintf("replicated state equal on %d of %d nodes", equal, len(members))
}
