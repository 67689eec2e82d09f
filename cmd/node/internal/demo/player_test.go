package demo

import (
	"strings"
	"testing"
)

// TestWrongOrder gives Bob an order that he cannot carry out. He says so.
func TestWrongOrder(t *testing.T) {
	p := &player{settings: settings{Name: bobName}}
	if got, want := p.obey(t.Context(), order{Do: "fetsh"}).(state).Error, `unknown order "fetsh"`; !strings.Contains(got, want) {
		t.Errorf("the error is %q, want %q", got, want)
	}
}
