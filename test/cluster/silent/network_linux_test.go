package silent

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/test/harness"
)

// programEnv is the prefix of the variables that tell an isolated test where the programs are. It cannot build them without a network.
const programEnv = "SILENT_PROGRAM_"

func program(name string) string { return os.Getenv(programEnv + name) }

func isIsolated() bool { return os.Getpid() == 1 && program("engine") != "" }

// runIsolated runs the current test again, as the first process of new namespaces. When it exits, the kernel removes all that it has started.
func runIsolated(t *testing.T, r row) {
	unshare, flags := installed.Program(t, "unshare"), []string{"--net", "--mount-proc", "--pid", "--kill-child"}
	if out, err := exec.Command(unshare, append(flags, "true")...).CombinedOutput(); err != nil {
		t.Skipf("missing tool: support for namespaces (%s)", bytes.TrimSpace(out)) // the form that testreport lists
	}
	needed := []string{"ip", "ss", "nft", "nsenter", "node"}
	if r.proxy != "" {
		needed = append(needed, r.proxy)
	}
	if r.pooler {
		needed = append(needed, "pgbouncer")
	}
	for _, name := range needed {
		installed.Program(t, name)
	}
	cmd := exec.Command(unshare, append(flags, os.Args[0], "-test.v", "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")...)
	// Linux may share the processors among sessions, and each Postgres backend is one. In a common session, the rows would starve.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Env = append(os.Environ(), "PATH="+os.Getenv("PATH")+":/usr/sbin", "NO_PROXY=*",
		programEnv+"engine="+harness.Program(t, "cmd/engine"), programEnv+"heddle="+harness.Program(t, "cmd/heddle"),
		programEnv+"sdk="+typeScriptSDK(t))
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

// The hub is the test's own namespace. It has Postgres and both name servers.
const (
	hubIP           = "192.0.2.1"
	firstNameServer = "192.0.2.53"
)

// The nftables chains that every machine has.
const (
	untilRepair = "outage"
	permanently = "firewall"
)

// network is a bridge with machines, and no way out.
type network struct {
	t        *testing.T
	machines map[string]*machine
}

// machine is a network namespace. Its host name is its name with ".test".
type machine struct {
	t        *testing.T
	name, ip string
	pid      string // of a process in the namespace
}

func newNetwork(t *testing.T, names ...string) *network {
	hub := &machine{t: t, name: "hub", ip: hubIP, pid: "1"}
	n := &network{t: t, machines: map[string]*machine{hub.name: hub}}
	hub.run("ip", "link", "add", "name", "lan", "address", "02:00:00:00:00:01", "type", "bridge")
	for i, name := range names {
		holder := exec.Command("sleep", "infinity")
		holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		must(t, holder.Start())
		m := &machine{t: t, name: name, ip: fmt.Sprint("192.0.2.", i+2), pid: strconv.Itoa(holder.Process.Pid)}
		hub.run("ip", "link", "add", "name", "to-"+name, "up", "master", "lan", "type", "veth", "peer", "name", "lan", "netns", m.pid)
		n.machines[name] = m
	}
	for _, m := range n.machines {
		m.run("sh", "-ec", "ip link set lo up; ip link set dev lan up; ip address add "+m.ip+"/24 dev lan")
	}
	hub.run("ip", "address", "add", firstNameServer+"/24", "dev", "lan")
	// The receiver drops a packet, so the sender gets no error. The test itself can always observe the engines and Postgres.
	n.nft(fmt.Sprintf(`table ip test {
		chain %[1]s {}
		chain %[2]s {}
		chain arriving {
			type filter hook input priority 0
			iif lo accept
			ip saddr %[3]s tcp dport 7400 accept
			ip daddr %[3]s tcp sport 7400 accept
			jump %[1]s
			jump %[2]s
		}
	}`, untilRepair, permanently, hubIP))
	n.startNameServers()
	return n
}

func (n *network) drop(chain, match string) {
	n.nft("add rule ip test " + chain + " " + match + " drop")
}

func (n *network) repair() { n.nft("flush chain ip test " + untilRepair) }

func (n *network) nft(command string) {
	for _, m := range n.machines {
		m.run("nft", command)
	}
}

func (n *network) startNameServers() {
	var config strings.Builder
	for _, ip := range []string{firstNameServer, hubIP} {
		conn, err := net.ListenPacket("udp", ip+":53")
		must(n.t, err)
		n.t.Cleanup(func() { conn.Close() })
		go n.serveNames(conn)
		fmt.Fprintln(&config, "nameserver", ip)
	}
	file := filepath.Join(n.t.TempDir(), "resolv.conf")
	must(n.t, os.WriteFile(file, []byte(config.String()), 0o644))
	must(n.t, syscall.Mount(file, "/etc/resolv.conf", "", syscall.MS_BIND, ""))
}

// serveNames responds to queries for the IPv4 address of a machine, and gives an empty response to all others (RFC 1035, 4.1).
func (n *network) serveNames(conn net.PacketConn) {
	const headerSize, answerCountAt, typeA = 12, 7, 1
	query := make([]byte, 1500)
	for {
		_, from, err := conn.ReadFrom(query)
		if err != nil {
			return
		}
		question := query[headerSize:]
		question = question[:bytes.IndexByte(question, 0)+5] // the name, its type and its class
		response := slices.Concat(query[:2], []byte{0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, question)
		if m := n.machines[string(question[1:1+question[0]])]; m != nil && question[len(question)-3] == typeA {
			response[answerCountAt] = 1
			response = slices.Concat(response, []byte{0xc0, headerSize, 0, typeA, 0, 1, 0, 0, 0, 5, 0, 4}, net.ParseIP(m.ip).To4())
		}
		_, _ = conn.WriteTo(response, from) // the client asks again
	}
}

// halfOpen returns the connections that only one end still has, as "local peer". It excludes those that the proxy keeps.
func (n *network) halfOpen() (left []string) {
	owners := map[[2]string]string{}
	asIPv4 := strings.NewReplacer("[::ffff:", "", "]", "")
	for _, m := range n.machines {
		for line := range strings.Lines(asIPv4.Replace(m.run("ss", "-Htn", "state", "established", "state", "close-wait"))) {
			fields := strings.Fields(line)
			owners[[2]string{fields[3], fields[4]}] = m.name
		}
	}
	for ends, owner := range owners {
		if owner != "proxy" && owners[[2]string{ends[1], ends[0]}] == "" {
			left = append(left, ends[0]+" "+ends[1])
		}
	}
	return left
}

// enter returns the arguments with which nsenter runs a command on the machine.
func (m *machine) enter(command ...string) []string {
	return append([]string{"--net", "--target", m.pid}, command...)
}

func (m *machine) run(command ...string) string {
	m.t.Helper()
	out, err := exec.Command("nsenter", m.enter(command...)...).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%v on %s: %v\n%s", command, m.name, err, out)
	}
	return string(out)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
