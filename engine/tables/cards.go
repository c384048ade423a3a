package tables

// MaxNodesWithLazyCards is the number of nodes up to which a graph gets its cards only when somebody opens its view. The cards
// would be most of what the submission of a small graph writes, and most such graphs are never looked at.
const MaxNodesWithLazyCards = 50

// NodesCoveredByCards returns how many nodes the stored cards of a graph cover. los is the column of group_ranges that has the first
// node of each range. Its last element is the first number that no card covers.
func NodesCoveredByCards(los []int32) int32 { return los[len(los)-1] - 1 }
