package classifier

// A few policies can describe a tree with billions of branches. So each namespace has a budget on each node. Its unit is
// about the time to match one label, and the other costs also account for the kernel's memory.
const (
	namespaceBudget = 4 << 20
	// nodeBudget is for all namespaces together. It keeps the whole ruleset within one transaction.
	nodeBudget = 2 * namespaceBudget

	pathCost   = 2
	edgeCost   = 8
	branchCost = 32
	chainCost  = 512
)

// budget counts the work for a namespace. A nil budget is unlimited.
type budget struct{ spent int }

// spend reports whether the budget covers n more units.
func (b *budget) spend(n int) bool {
	if b != nil {
		b.spent = min(b.spent+min(n, namespaceBudget+1), namespaceBudget+1)
	}
	return !b.exceeded()
}

func (b *budget) exceeded() bool { return b.total() > namespaceBudget }

func (b *budget) total() int {
	if b == nil {
		return 0
	}
	return b.spent
}
