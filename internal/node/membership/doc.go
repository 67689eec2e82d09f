// Package membership makes a node a member of its cluster. It reports changes of other members to the node's vat
// and directory of names, and decides with the cluster which vats may connect.
package membership
