// Package clock tells durable objects the time, which tests can move forward. It also has Sleep and Backoff.
package clock
