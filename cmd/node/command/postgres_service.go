package command

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/vatwork/vatwork/internal/osutil/textfile"
)

// withServiceFile returns the address with the file that defines its service, if it has one. Like psql, it looks in the
// user's file, and then in the system's.
func (a postgresAddress) withServiceFile() (postgresAddress, error) {
	service := cmp.Or(a.get("service"), os.Getenv("PGSERVICE"))
	if service == "" {
		return a, nil
	}
	var files []string
	chosen := cmp.Or(a.get("servicefile"), os.Getenv("PGSERVICEFILE"))
	if chosen != "" {
		files = append(files, chosen)
	} else if home, err := os.UserHomeDir(); err == nil {
		if runtime.GOOS == "windows" {
			files = append(files, filepath.Join(os.Getenv("APPDATA"), "postgresql", ".pg_service.conf"))
		}
		files = append(files, filepath.Join(home, ".pg_service.conf"))
	}
	if folder := os.Getenv("PGSYSCONFDIR"); folder != "" {
		files = append(files, filepath.Join(folder, "pg_service.conf"))
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) && file != chosen {
			continue
		} else if err != nil {
			return "", fmt.Errorf("service file: %w", err)
		}
		if isDefined, err := definesService(text, service); err != nil {
			return "", fmt.Errorf("service file %s: %w", file, err)
		} else if isDefined {
			return a.with("servicefile", file), nil
		}
	}
	return "", fmt.Errorf("the service %q is not defined in %s", service, cmp.Or(strings.Join(files, " or "), "any file"))
}

// definesService reports whether a service file has a section for service. It refuses a file that pgconn can't read, or
// would read differently from psql: of two definitions, psql takes the first and pgconn the last. Errors don't quote
// values, which may be passwords.
func definesService(text []byte, service string) (isDefined bool, err error) {
	if textfile.HasMark(text) {
		return false, errors.New("it begins with a byte order mark: save it as UTF-8 without one, as psql needs it")
	}
	if _, err := textfile.Decode(text); err != nil {
		return false, err
	}
	var hasSection, isInService bool
	values := map[string]string{}
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		key, value, isSetting := strings.Cut(line, "=")
		switch {
		case line == "" || line[0] == '#':
		case line[0] == '[' && line[len(line)-1] == ']':
			hasSection, isInService = true, line == "["+service+"]"
			if isInService && isDefined {
				return false, fmt.Errorf("line %d defines the service %q again: remove one definition", i+1, service)
			}
			isDefined = isDefined || isInService
		case line[0] == '[' || !isSetting || !hasSection:
			return false, fmt.Errorf("line %d: want [service] on a line of its own, and then lines of key=value", i+1)
		case isInService:
			key, value = strings.TrimSpace(key), strings.TrimSpace(value)
			if key == "database" { // pgconn's alias
				key = "dbname"
			}
			if first, isSet := values[key]; isSet && first != value {
				return false, fmt.Errorf("line %d sets %s of the service %q again: remove one value", i+1, key, service)
			}
			values[key] = value
		}
	}
	return isDefined, nil
}
