// Package parts has the types that the schema of package all imports.
package parts
