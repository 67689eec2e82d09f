package client

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"sync"
)

//go:embed attempt.js index.js link.js reference.js retry.js step.js capnweb
var modules embed.FS

// Handler serves the modules: index.js, which is the package vatwork, and capnweb/index.js. Browsers load them again only when they have changed.
func Handler() http.Handler {
	files := http.FileServerFS(modules)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", version())
		files.ServeHTTP(w, r)
	})
}

// version returns a tag that changes with the modules.
var version = sync.OnceValue(func() string {
	hash := sha256.New()
	_ = fs.WalkDir(modules, ".", func(name string, _ fs.DirEntry, _ error) error { // The files are in memory.
		text, _ := modules.ReadFile(name)
		hash.Write(text)
		return nil
	})
	return fmt.Sprintf(`"%x"`, hash.Sum(nil)[:8])
})
