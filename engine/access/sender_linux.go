package access

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/heddle-io/heddle/internal/concurrency/group"
)

// nobody is the user as whom the kernel shows those that a container has no
// number for. It is also an account that unrelated programs share.
const nobody = 65534

// judge says why the program that sent a request is not trusted; nil: it is.
func judge(r *http.Request) error {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if !ok {
		return refusal(errUnseen, "the HTTP server does not report the local address of the connection")
	}
	here, err := addressed(local.String())
	there, err2 := addressed(r.RemoteAddr)
	if err != nil || err2 != nil {
		return refusal(errUnseen, "%q to %q is not a TCP connection", r.RemoteAddr, local)
	}
	s, err := lookUp(there, here)
	switch {
	case errors.Is(err, errNoSocket):
		return refusal(errUnseen, "this kernel has no socket at %s, so the caller has disconnected or runs on another kernel (such as a Windows browser calling into WSL)", there)
	case err != nil:
		return refusal(errUnseen, "the kernel does not report who owns the socket at %s (%v)", there, err)
	case s.inode == 0:
		// The kernel has forgotten whose it was, and would say root.
		return refusal(errUnseen, "the caller has closed its socket at %s", there)
	}
	if err := distrusts(uint32(os.Geteuid()), s.uid); err != nil {
		return err
	}
	return judged.of(s)
}

// distrusts says why an engine that runs as own does not trust the programs of uid.
func distrusts(own, uid uint32) error {
	switch {
	case uid == 0, uid == own && uid != nobody:
		return nil
	case own == nobody:
		return refusal(errShared, "the caller runs as user %d, and the engine as user %d (nobody), which unrelated programs share", uid, own)
	case uid == nobody:
		return refusal(errOtherUser, "the engine runs as user %d, and the caller as user %d (nobody) or as a user outside this container", own, uid)
	}
	return refusal(errOtherUser, "the engine runs as user %d, and the caller as user %d", own, uid)
}

// addressed reads an address. One of IPv4 may come in the clothes of IPv6.
func addressed(text string) (netip.AddrPort, error) {
	a, err := netip.ParseAddrPort(text)
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()), err
}

// judged remembers what was found out about the programs behind sockets.
var judged verdicts

// verdicts are by the cookie of the socket, which no other one ever has.
type verdicts struct {
	mu sync.Mutex
	by map[uint64]error
}

// verdictsMost is how many are kept. Most sockets are long closed by then.
const verdictsMost = 1000

func (v *verdicts) of(s socket) error {
	v.mu.Lock()
	err, known := v.by[s.cookie]
	v.mu.Unlock()
	if known {
		return err
	}
	err = holder(s)
	if s.cookie == 0 {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.by == nil || len(v.by) >= verdictsMost {
		v.by = make(map[uint64]error)
	}
	v.by[s.cookie] = err
	return err
}

// relays are programs that pass on the calls of others. They count where they
// run as a trusted user, as in a container where everything runs as root. The
// kernel cuts names to 15 bytes.
var relays = map[string]bool{
	"nginx": true, "angie": true, "openresty": true, "haproxy": true, "caddy": true, "apache2": true, "httpd": true,
	"lighttpd": true, "traefik": true, "envoy": true, "varnishd": true, "cache-main": true, "squid": true, "h2o": true,
	"hitch": true, "pound": true, "stunnel": true, "stunnel4": true, "socat": true, "oauth2-proxy": true,
	"cloudflared": true, "ngrok": true, "frpc": true, "tailscaled": true, "systemd-socket-": true,
}

// holderSearch is the search for the program that has a socket open.
type holderSearch struct {
	socket  socket
	verdict chan error // gets one value, and has room for it
}

// Size implements group.Item. Searches are not limited by their size.
func (holderSearch) Size() int { return 0 }

// holderSearches lets the connections that arrive together share one pass over all open files. With a pass for each, a
// thousand connections would read millions of links, and their callers would give up and connect again before that ends.
var holderSearches group.Queue[holderSearch]

// holder says why the program that has a socket open is not trusted; nil: it is.
func holder(s socket) error {
	search := holderSearch{socket: s, verdict: make(chan error, 1)}
	if holderSearches.Add(search) {
		go runHolderSearches()
	}
	return <-search.verdict
}

// runHolderSearches returns when no search is waiting.
func runHolderSearches() {
	holderSearches.Drain(func(waiting []holderSearch) int { return len(waiting) }, findHolders)
}

// findHolders answers all searches in one pass over the processes.
func findHolders(searches []holderSearch) {
	pids, err := processes()
	if err != nil {
		for _, search := range searches {
			search.verdict <- refusal(errUnseen, "it cannot list the processes (%v)", err)
		}
		return
	}
	wanted := map[string][]holderSearch{} // by the link that /proc shows for their socket
	for _, search := range searches {
		link := fmt.Sprintf("socket:[%d]", search.socket.inode)
		wanted[link] = append(wanted[link], search)
	}
	closed := map[string]process{}
	for _, pid := range pids {
		if err := searchProcess(pid, wanted); errors.Is(err, fs.ErrPermission) {
			closed[pid] = look(pid)
		}
		if len(wanted) == 0 {
			return
		}
	}
	for _, unfound := range wanted {
		for _, search := range unfound {
			search.verdict <- among(closed, search.socket.uid)
		}
	}
}

// among is holder for a socket of uid that is open in none of the processes that the
// engine may look into. Only root may look into its own ones, and into those that
// have changed their user, such as sshd, through which people call from their desks.
// Where one of them is a proxy, it is taken for the one, unless it has others of its
// name do the work, as the first nginx has.
func among(closed map[string]process, uid uint32) error {
	masters := map[string]bool{}
	for _, p := range closed {
		if closed[p.parent].name == p.name {
			masters[p.parent] = true
		}
	}
	found := false
	for _, pid := range slices.Sorted(maps.Keys(closed)) {
		p := closed[pid]
		if p.uid != uid || masters[pid] {
			continue
		}
		found = true
		if relays[p.name] {
			return refusal(errSuspect, "the caller runs as user %d, and so does the possible proxy %s (process %s); the engine is not allowed to check whether the connection belongs to that process", uid, p.name, pid)
		}
	}
	if !found {
		return refusal(errUnseen, "the caller may be in another container (its socket belongs to user %d, but the engine cannot see its process)", uid)
	}
	return nil
}

// recentCallers are the trusted processes that the latest searches found, the last one first. Without them, each
// connection from a long-running process, such as a browser, would scan the open files of every newer process.
// If several processes share a socket, the first one found decides.
var recentCallers struct {
	sync.Mutex
	pids []string
}

// maxRecentCallers bounds recentCallers.
const maxRecentCallers = 8

func noteCaller(pid string) {
	recentCallers.Lock()
	defer recentCallers.Unlock()
	others := slices.DeleteFunc(recentCallers.pids, func(other string) bool { return other == pid })
	recentCallers.pids = append([]string{pid}, others[:min(len(others), maxRecentCallers-1)]...)
}

// processes are the likeliest first: this one, then recent callers, then the youngest.
func processes() ([]string, error) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	all := []string{"self"}
	for _, pid := range slices.Backward(pids) {
		all = append(all, strconv.Itoa(pid))
	}
	recentCallers.Lock()
	defer recentCallers.Unlock()
	for _, pid := range slices.Backward(recentCallers.pids) {
		if i := slices.Index(all, pid); i > 0 { // otherwise it has ended
			all = slices.Insert(slices.Delete(all, i, i+1), 1, pid)
		}
	}
	return all, nil
}

// searchProcess ends the searches for the sockets that a process has open, and removes them from wanted.
func searchProcess(pid string, wanted map[string][]holderSearch) error {
	dir := filepath.Join("/proc", pid, "fd")
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	files, err := d.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, f := range slices.Backward(files) { // a new socket mostly has one of the highest numbers
		link, _ := os.Readlink(filepath.Join(dir, f)) // it is empty for a file that was closed meanwhile
		for _, search := range wanted[link] {
			verdict := refuseRelay(pid)
			if verdict == nil && pid != "self" {
				noteCaller(pid)
			}
			search.verdict <- verdict
		}
		delete(wanted, link)
		if len(wanted) == 0 {
			break
		}
	}
	return nil
}

// refuseRelay returns a refusal if a process passes on the calls of others.
func refuseRelay(pid string) error {
	if name := look(pid).name; relays[name] {
		return refusal(errRelayed, "the connection belongs to %s (process %s)", name, pid)
	}
	return nil
}

// process is what everybody may know of one.
type process struct {
	name, parent string
	uid          uint32 // the effective one
}

// look reads the status of a process; of one that has ended, nothing is known.
func look(pid string) process {
	p := process{uid: nobody}
	status, err := os.ReadFile(filepath.Join("/proc", pid, "status"))
	if err != nil {
		return p
	}
	for line := range strings.Lines(string(status)) {
		key, value, _ := strings.Cut(line, ":")
		switch fields := strings.Fields(value); {
		case key == "Name":
			p.name = strings.TrimSpace(value)
		case key == "PPid" && len(fields) == 1:
			p.parent = fields[0]
		case key == "Uid" && len(fields) > 1: // real, effective, saved, of files
			if uid, err := strconv.ParseUint(fields[1], 10, 32); err == nil {
				p.uid = uint32(uid)
			}
			return p // the rest is long
		}
	}
	return p
}
