// Package gate holds back what a method sends, until the changes that its object has made in memory are on disk: see saved.StartWrite.
package gate
