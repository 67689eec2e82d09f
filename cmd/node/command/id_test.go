package command

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/vatwork/vatwork/transport"
)

// TestIDOfKey prints the id of a key file as people save and copy it.
func TestIDOfKey(t *testing.T) {
	folder := t.TempDir()
	path := filepath.Join(folder, keyFile)
	key, err := transport.LoadIdentity(path)
	if err != nil {
		t.Fatal(err)
	}
	clean, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	ofWindows := strings.ReplaceAll(string(clean), "\n", "\r\n")
	wide := []byte("\xff\xfe")
	for _, x := range utf16.Encode([]rune(ofWindows)) {
		wide = append(wide, byte(x), byte(x>>8))
	}
	for name, c := range map[string]struct {
		text string
		says string // instead of the id
	}{
		"clean":              {string(clean), ""},
		"Windows":            {"\ufeff" + ofWindows, ""},
		"PowerShell":         {string(wide), ""},
		"UTF-16 without BOM": {string(wide[2:]), "save it as UTF-8"},
		"a certificate":      {strings.ReplaceAll(string(clean), "PRIVATE KEY", "CERTIFICATE"), `a PEM block of type "CERTIFICATE"`},
		"an id":              {string(key.ID()), "want the key.pem of a data directory"},
		"nothing":            {"", "want the key.pem of a data directory"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "x")
			if err := os.WriteFile(file, []byte(c.text), 0o644); err != nil { // Others may read it, too.
				t.Fatal(err)
			}
			var out bytes.Buffer
			code := execute(t.Context(), []string{"id", file}, &out, &out)
			if c.says == "" && (code != exitOK || out.String() != string(key.ID())+"\n") || c.says != "" && (code != exitFailed || !strings.Contains(out.String(), c.says)) {
				t.Errorf("exit code %d, saying %s", code, &out)
			}
		})
	}
	var out bytes.Buffer
	var got status
	if code := execute(t.Context(), []string{"id", folder, "--json"}, &out, &out); code != exitOK || json.Unmarshal(out.Bytes(), &got) != nil || got.ID != string(key.ID()) {
		t.Errorf("the id of a data folder: exit code %d, saying %s", code, &out)
	}
	out.Reset()
	if code := execute(t.Context(), []string{"id", filepath.Join(folder, "none")}, &out, &out); code != exitFailed || !strings.Contains(out.String(), "when it first starts") {
		t.Errorf("the id of a file that is missing: exit code %d, saying %s", code, &out)
	}
}
