package idempotency

// Node is a job or batch that is added to a run.
type Node struct {
	// Container is as in NodeSpec: -1 is the first node of the same graph, -2 the second, and so on.
	// From 0 on, the node goes directly into the batch that grows.
	Container int32
	Name      string
	// The rest is empty for a batch or a wait. Kind lacks the prefix of flows. Key and Tenant are the job's own.
	Kind, Key, Tenant string
	Args              []byte
}

// Scope is what the nodes of one added graph derive their keys from.
type Scope struct {
	key Key
	// before is how many members the batch had before this part of a sequence.
	before int32
	// nameless says that the way here is not all names. After a restore it may lead to other work, so a name
	// alone does not identify a job.
	nameless bool
}

// Then returns the scope of the graph that the job k returns. earlier counts the graphs that it has returned
// before, and those of AddNow that a retry has replaced.
func (k Key) Then(earlier int32) Scope { return Scope{key: k.derive("then", decimal(earlier))} }

// AddNow returns the scope of the graph that the job k adds under a key. earlier is as in Then.
func (k Key) AddNow(earlier int32, key string) Scope {
	return Scope{key: k.derive("add", decimal(earlier), key)}
}

// Append returns the scope of a graph that is appended to a run from outside, under a key.
func Append(run [16]byte, key string) Scope { return Scope{key: Key(run).derive("append", key)} }

// Sequence returns the scope of further jobs for the batch of the call k. into is as in CallNodes, and before
// is how many members that batch has so far.
func (k Key) Sequence(into, before int32) Scope {
	if into == 0 {
		return Scope{key: k, before: before}
	}
	return Scope{key: k.derive("into", decimal(into)), before: before, nameless: true}
}

// CallNodes returns the keys of a graph that begins with the node of the call k.
func (k Key) CallNodes(nodes []Node) []Key { return keysOf(Scope{}, &k, nodes) }

// RunNodes returns the keys of the nodes of a new run whose key is k. A lone job has that key itself.
func (k Key) RunNodes(nodes []Node, isLone bool) []Key {
	if isLone {
		return []Key{k}
	}
	return Scope{key: k}.Nodes(nodes)
}

// Nodes returns the keys of a graph that is added in the scope.
func (s Scope) Nodes(nodes []Node) []Key { return keysOf(s, nil, nodes) }

// Inside returns, for each node of a graph that is added in the scope, the scope of that node's members.
func (s Scope) Inside(nodes []Node) []Scope {
	_, inside := deriveAll(s, nil, nodes)
	return inside
}

// Member returns the key of one node that lies directly in the scope, as Nodes would. twins is how many earlier
// nodes of its graph have the same Identity.
func (s Scope) Member(node *Node, twins int32) Key {
	if node.Name != "" && !s.nameless {
		return s.key.derive("name", node.Name)
	}
	return s.content(node).derive(decimal(twins))
}

func (s Scope) content(node *Node) Key {
	return s.key.derive("content", decimal(s.before), node.Name, node.Kind, node.Key, node.Tenant, string(node.Args))
}

// Identity is equal for two nodes in the same batch of one graph that have the same name, or no name and the same content.
func (n *Node) Identity() Key {
	container := decimal(min(n.Container, 0))
	if n.Name != "" {
		return Key{}.derive("name", container, n.Name)
	}
	return Key{}.derive("content", container, n.Kind, n.Key, n.Tenant, string(n.Args))
}

// ScopeBytes is the size of a stored Scope.
const ScopeBytes = len(Key{}) + 1

// AppendTo appends the stored form of a scope that is not from Sequence.
func (s Scope) AppendTo(stored []byte) []byte {
	stored = append(stored, s.key[:]...)
	if s.nameless {
		return append(stored, 1)
	}
	return append(stored, 0)
}

// ReadScope returns the scope that AppendTo has put at the start of stored.
func ReadScope(stored []byte) Scope {
	return Scope{key: Key(stored), nameless: stored[ScopeBytes-1] == 1}
}

// keysOf returns the keys of nodes. If first is not nil, it is the key of the first node.
func keysOf(outer Scope, first *Key, nodes []Node) []Key {
	keys, _ := deriveAll(outer, first, nodes)
	return keys
}

func deriveAll(outer Scope, first *Key, nodes []Node) (keys []Key, inside []Scope) {
	keys = make([]Key, len(nodes))
	inside = make([]Scope, len(nodes))
	twins := map[Key]int32{}
	for i := range nodes {
		node, scope := &nodes[i], outer
		if container := int(-node.Container) - 1; container >= 0 && container < i {
			scope = inside[container]
		}
		switch {
		case i == 0 && first != nil:
			keys[i] = *first
		case node.Name != "" && !scope.nameless:
			keys[i] = scope.Member(node, 0)
		default:
			// Not the position: a handler that runs again after a restore may add its jobs in another order.
			content := scope.content(node)
			keys[i] = content.derive(decimal(twins[content]))
			twins[content]++
		}
		inside[i] = Scope{key: keys[i], nameless: scope.nameless || node.Name == ""}
	}
	return keys, inside
}
