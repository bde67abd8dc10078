package fair

import (
	"cmp"
	"container/heap"
	"container/list"
	"time"
)

// maxSpares is the number of unused nodes that a tree keeps, so that calls allocate none.
const maxSpares = 1024

// tree decides whose turn it is. Below the root are accounts, then owners, then flows. Each level uses
// start-time fair queueing (Goyal, Vin and Cheng, SIGCOMM 1996) among those with the fewest slots.
type tree struct {
	root   node
	nodes  map[nodeKey]*node
	spares []*node
	ticket uint64 // the last value of node.ticket
}

type nodeKey struct {
	parent *node // nil for the root
	name   string
}

// node is an account, an owner or a flow. Its counts include everything below it.
type node struct {
	nodeKey
	children int
	running  int // slots
	waiting  int // calls

	// used is the time for which the node has held slots, in microseconds. It starts at its parent's
	// floor, which follows the children that are served, so idleness earns no credit.
	used, floor int64
	ticket      uint64 // decides between equals
	ready       turns  // the children with waiting calls
	index       int    // in the parent's turns

	// Only flows have the following fields.
	calls   int       // that wait or are in progress, even after their lease
	line    list.List // of *waiter, oldest first
	backlog backlog
}

// open adds a call to a flow, and creates the nodes that are missing.
func (t *tree) open(account, owner, operation string) *node {
	flow := t.child(t.child(t.child(&t.root, account), owner), operation)
	flow.calls++
	return flow
}

func (t *tree) child(parent *node, name string) *node {
	key := nodeKey{parent, name}
	n := t.nodes[key]
	if n != nil {
		return n
	}

	if last := len(t.spares) - 1; last >= 0 {
		n, t.spares = t.spares[last], t.spares[:last]
	} else {
		n = new(node)
	}
	if t.nodes == nil {
		t.nodes = map[nodeKey]*node{}
	}

	*n = node{nodeKey: key, used: parent.floor}
	t.nodes[key] = n
	parent.children++
	return n
}

// close removes a call from its flow, and then the nodes that are unused. A lease may expire just as
// its call ends, so a flow can have a slot without a call.
func (t *tree) close(flow *node) {
	flow.calls--
	for n := flow; n.parent != nil && n.calls+n.running+n.children == 0; n = n.parent {
		delete(t.nodes, n.nodeKey)
		n.parent.children--
		if len(t.spares) < maxSpares {
			t.spares = append(t.spares, n)
		}
	}
}

// take gives a flow a slot.
func (t *tree) take(flow *node) {
	t.root.running++
	t.ticket++

	for n := flow; n.parent != nil; n = n.parent {
		n.running++
		n.ticket = t.ticket
		n.parent.floor = max(n.parent.floor, n.used)
		n.reorder()
	}
}

// give takes a slot back, and charges the time for which it was held.
func (t *tree) give(flow *node, held time.Duration) {
	t.root.running--
	cost := held.Microseconds() + 1

	for n := flow; n.parent != nil; n = n.parent {
		n.running--
		n.used += cost
		// Otherwise, a series of newcomers could stay ahead of a waiting node for ever.
		n.parent.floor += max(cost/int64(n.parent.children), 1)
		n.reorder()
	}
}

// push adds a call to the end of its flow's line.
func (t *tree) push(flow *node, w *waiter) {
	w.place = flow.line.PushBack(w)
	t.root.waiting++
	t.ticket++

	for n := flow; n.parent != nil; n = n.parent {
		n.waiting++
		if n.waiting == 1 {
			n.used = max(n.used, n.parent.floor)
			n.ticket = t.ticket
			heap.Push(&n.parent.ready, n)
		}
	}
}

// remove takes a call out of its flow's line.
func (t *tree) remove(flow *node, w *waiter) {
	flow.line.Remove(w.place)
	w.place = nil
	t.root.waiting--

	for n := flow; n.parent != nil; n = n.parent {
		n.waiting--
		if n.waiting == 0 {
			heap.Remove(&n.parent.ready, n.index)
		}
	}
}

// next returns the flow whose turn it is. The node must have waiting calls.
func (n *node) next() *node {
	for len(n.ready) > 0 {
		n = n.ready[0]
	}
	return n
}

// first returns the oldest waiting call of a flow.
func (n *node) first() *waiter { return n.line.Front().Value.(*waiter) }

func (n *node) reorder() {
	if n.waiting > 0 {
		heap.Fix(&n.parent.ready, n.index)
	}
}

// turns is a heap of nodes.
type turns []*node

// Len implements heap.Interface.
func (h turns) Len() int { return len(h) }

// Less implements heap.Interface.
func (h turns) Less(i, j int) bool {
	a, b := h[i], h[j]
	return cmp.Or(a.running-b.running, cmp.Compare(a.used, b.used), cmp.Compare(a.ticket, b.ticket)) < 0
}

// Swap implements heap.Interface.
func (h turns) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

// Push implements heap.Interface.
func (h *turns) Push(value any) {
	n := value.(*node)
	n.index = len(*h)
	*h = append(*h, n)
}

// Pop implements heap.Interface.
func (h *turns) Pop() any {
	last := len(*h) - 1
	n := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return n
}
