// Package textfile reads text files as people save them. Editors and shells on Windows begin files with a byte order mark, write
// UTF-16, and end lines in their own way.
package textfile
