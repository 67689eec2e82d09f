// Package metadata converts the metadata of calls to the form that messages carry.
package metadata
