// Package mermaid writes Mermaid sequence diagrams in which any name or message stays text.
package mermaid
