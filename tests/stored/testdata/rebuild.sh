#!/usr/bin/env bash
# rebuild.sh COMMIT writes the fixture COMMIT.tar.gz with the code of that commit, which the file "versions" must list.
# It needs Linux, and Debian's packages postgresql and capnproto.
set -euo pipefail
commit=${1:?usage: rebuild.sh COMMIT}
here=$(cd "$(dirname "$0")" && pwd)
grep -q "^$commit " "$here/versions" || { echo "add $commit to $here/versions first" >&2; exit 2; }
[[ -v IN_VIRTUALENV ]] || IN_VIRTUALENV=1 exec pg_virtualenv -t -o fsync=on -i '--locale=C --encoding=UTF8' "$here/rebuild.sh" "$commit"

work=$(mktemp -d /tmp/stored.XXXXXX) # The path has to be short enough for a socket.
trap 'rm -rf "$work"' EXIT
export GOWORK=off GOFLAGS=-trimpath

# build COMMIT builds the writer in that commit's tree. It gets the tag since_V for that version and each earlier one, and
# after_V for each earlier one.
build() (
	tree=$work/tree-$1 tags=
	for version in $(cut -d ' ' -f 1 "$here/versions"); do
		tags+=since_$version,
		[[ $version != "$1" ]] || break
		tags+=after_$version,
	done
	mkdir "$tree"
	git -C "$here/../../.." archive "$1" | tar -x -C "$tree"
	rm -rf "$tree/tests/stored"
	mkdir -p "$tree/tests/stored/noteapi"
	cp -r "$here/writer" "$tree/tests/stored"
	cp "$here/../noteapi/note.capnp" "$tree/tests/stored/noteapi"
	cd "$tree/tests/stored/noteapi"
	if [[ -d $tree/cmd/vatgen ]]; then
		go run "$tree/cmd/vatgen" -capnpgo=false note.capnp
	else
		echo 'using Go = import "/go.capnp"; $Go.package("noteapi"); $Go.import("noteapi");' >>note.capnp
		capnp compile -I"$(go list -m -f '{{.Dir}}' capnproto.org/go/capnp/v3)/std" -o- note.capnp | go tool capnpc-go
	fi
	go build -tags "$tags" -o "$work/writer-$1" ../writer
)

# write STORAGE runs the writer's phases: see writer/main.go.
write() {
	mkdir -p -m 700 "$work/$1"
	if [[ $commit = af17e0dc ]]; then # Only a rollback leaves reminders without their objects.
		"$work/writer-af17e0dc" "$work/$1" before-rollback
		"$work/writer-7a80b8e" "$work/$1" rollback
	fi
	"$work/writer-$commit" "$work/$1" peer short-lived main sweep crash
}

build "$commit"
[[ $commit != af17e0dc ]] || build 7a80b8e
write file
"$work/writer-$commit" "$work/file" export
write postgres
pg_dump --no-owner --no-privileges | grep -v '^\\\(un\)\?restrict ' >"$work/postgres/dump.sql"

cd "$work"
rm -rf file/{peer,stray}
find postgres/node -mindepth 1 ! -name '*.shared' -delete
find file postgres -type s -delete
if grep -rlF "$work" file postgres; then
	echo "these files contain a path of this machine" >&2
	exit 1
fi
tar -c --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 file postgres | gzip -9n >"$here/$commit.tar.gz"
