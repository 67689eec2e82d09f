// Package mutant breaks the code on purpose, to show that random tests notice it. Tests that do not notice prove nothing.
package mutant
