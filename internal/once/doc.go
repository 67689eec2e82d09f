// Package once is like sync.OnceValue, for functions that wait. With sync.OnceValue, a second caller waits for a mutex,
// which stops the clock of a synctest bubble, so the first call would never end.
package once
