package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/uid"
)

// nodeList is a list of nodes in the form that statements take: the node at index i is ids[i] and nodes[i].
type nodeList struct {
	ids   []uid.Workflow
	nodes []int32
}

func (l *nodeList) add(id uid.Workflow, node dag.ID) {
	l.ids = append(l.ids, id)
	l.nodes = append(l.nodes, int32(node))
}

// addUnlessLast adds a node, unless it is the last one of the list. That avoids most duplicates if the nodes come in order.
func (l *nodeList) addUnlessLast(id uid.Workflow, node dag.ID) {
	if last := len(l.ids) - 1; last < 0 || l.ids[last] != id || l.nodes[last] != int32(node) {
		l.add(id, node)
	}
}

// queue queues a statement that takes the list as its arguments, unless the list is empty.
func (l *nodeList) queue(tx *pipelinedTx, sql string) {
	if len(l.ids) > 0 {
		tx.queue(sql, l.ids, l.nodes)
	}
}
