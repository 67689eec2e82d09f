// Package layout gives the fields of a struct their places. Every compiler has to choose the same ones, or messages are misread.
//
// Fields are added in the order of their ordinals. A field takes the smallest aligned gap that it fits, or else a new word. The members of
// a union share slots, which the union takes from the space around it, and doubles where the bits behind them are free.
package layout
