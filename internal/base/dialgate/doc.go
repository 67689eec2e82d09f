// Package dialgate lets a vat abandon a dial of which its peer knows nothing yet.
//
// If two vats dial each other, the connection of the lower ID wins. But a dial into a NAT never connects, and must not keep the other
// connection out meanwhile.
package dialgate
