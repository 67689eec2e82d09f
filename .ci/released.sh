# The checks that compare this tree with the releases: their schemas, exported names and programs. ./check sources this file,
# and the long checks use its functions, too.

# The commits whose data, messages, packages and programs have to keep working.
readonly releases=(c995e72 7a80b8e af17e0dc 72be20ea ec9d1115 f3336923 e613751a a6802420 c421609b eee9e38f 9260b684 ca282cb8 9fb844f4 1e88c640 6ee9e7d3)
# The quick checks compare with the oldest and the two newest, and the long ones with all.
readonly newest_releases=("${releases[@]: -2}")
# What they import, and we no longer do.
readonly dropped_modules=(go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp@v1.48.0)
readonly apidiff=golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f

have_commit() { git cat-file -e "$1^{commit}" 2>/dev/null || { echo "no commit $1: the clone is shallow"; return 77; }; }

# Runs the function $1 for each of the commits after it.
for_releases() {
	local function=$1 release
	shift
	for release; do
		have_commit "$release" || return
		echo "release $release"
		"$function" "$release" || return
	done
}

# Nodes of the releases and of today work in one cluster. Their messages are those of these schemas.
check_released_schemas() { for_releases compare_schemas "${releases[@]}"; }

compare_schemas() {
	local old=$scratch/schemas-$1 was is schemas
	mkdir "$old" && git archive "$1" go.mod '*.capnp' | tar -x -C "$old" || return
	while read -r _ was is; do # Schemas that have moved
		mkdir -p "$old/${is%/*}" && cp "$old/$was" "$old/$is" || return
	done < <(git diff -M --name-status --diff-filter=R "$1" -- '*.capnp')
	# No node speaks the schemas of our own tests and benchmarks.
	schemas=$(comm -12 <(cd "$old" && find . -type f | cut -c 3- | sort) <(git ls-files '*.capnp' | sort) | grep -vE '^(bench|internal/testutil|tests|vat/internal/(peer|test|sim)api|web/internal/libraryapi)/|/testdata/')
	go run ./cmd/vatgen -I . -against "$old" $schemas | { grep -v ': programs that ' || true; } # Those may change.
}

# Everything that packages of the oldest and the newest releases export is still there, except for harmless_changes and
# past_changes. ./check long_released_packages covers the others.
check_released_packages() { compare_all_packages "${releases[0]}" "${newest_releases[@]}"; }

# apidiff has go list compile a module, only to read its types. The go command in $scratch/source compiles nothing, so apidiff
# gets the types from the source, in a fraction of the time.
compare_all_packages() {
	mkdir -p "$scratch/source" && printf '#!/usr/bin/env bash\nexec %q "${@/#-export=true/-export=false}"\n' "$(command -v go)" >"$scratch/source/go" &&
		chmod +x "$scratch/source/go" && GOBIN=$scratch go install "$apidiff" && for_releases compare_packages "$@"
}

# The release gets the dependencies of today, and those that we have dropped since.
compare_packages() {
	local old=$scratch/packages-$1
	mkdir "$old" && git archive "$1" | tar -x -C "$old" && rm -rf "$old"/{bench,go.work} && cp go.mod go.sum "$old" &&
		go -C "$old" get "${dropped_modules[@]}" 2>&1 | sed -E "/^go: (added|upgraded) /d" &&
		(cd "$old" && PATH=$scratch/source:$PATH "$scratch/apidiff" -m -w "$old/api" "$vatwork") 2>&1 | not_internal &&
		"$scratch/apidiff" -m -incompatible "$old/api" "$vatwork" 2>&1 | not_internal | sed -E 's|github\.com/vatwork/vatwork/saved(/database)?\.||g' >"$old/changes" ||
		{ cat "$old/changes"; return 1; }
	local excused=("${harmless_changes[@]}")
	[[ $1 = "${releases[-1]}" ]] || excused+=("${past_changes[@]}")
	! grep -vE -f <(printf '^- %s\n' "${excused[@]}") "$old/changes"
}

readonly harmless_changes=(
	# Each new feature of the protocol adds a bit.
	'\./transport\.AllFeatures: value changed '
	# Programs know these types only by their aliases. They have moved between internal packages.
	'\./vat(/ref)?\.(Stream|Window|\(\*Call\)\.Watched): changed from (.*)/engine\.([A-Za-z]+) to \3/(callctx|flow|driver)\.\4$'
	'\./actors\.Runners: changed from (.*)/pool\.Runners to \1/syncutil/pool\.Runners$'
	'\./vat\.ClientCall\.Stream: changed from \*Stream to \*Stream$'
	# Programs can't name the parameter type of saved.IndexOf, which now accepts more kinds.
	'(\./saved\.)?kindWith: no longer implements '
	# It had only tests.
	'package .*/tests/find: '
	# Examples are no packages for others.
	'\./examples/'
	'package .*/examples/.*: '
)

# These changes were made before the latest release. They aren't excused in the comparison with that one, so they can't hide a new change.
readonly past_changes=(
	# Some types of actors, saved and ref are aliases, which released_test.go or deprecated_test.go in these packages checks.
	'.*: changed from (.*) to \1$'
	'\./actors\.Runners: changed from .* to .*/internal/syncutil/pool\.Runners$'
	'\./saved\.Change: changed from Change to '
	'\./vat/ref\.(Window|Actor\.Host): changed from '
	# Functions that took clients of capnpc-go's code take other references, too.
	'.*: changed from func\[C ~capnproto\.org/go/capnp/v3\.ClientKind'
	# These types have moved from internal packages, where no program could name them.
	'.*: changed from (.*)/internal/((storeapi|budget)\..*) to \1/internal/(api|limit)/\2$'
	'.*: changed from (.*)/internal/host\.(.*) to \1/actors\.\2$'
	'\./actors\.[A-Za-z]+: changed from .*/internal/host\.([A-Za-z]+) to (Host)?\1$'
	# Four packages had only tests.
	'package .*/vat/(flood|peers|scenario|sim): '
	# No program could call these, because their arguments have types of internal packages.
	'\./vat/ref\.(Answer|ClientOf|Hooked|NewActor|\(\*Incoming\)\.EndIn): '
	# These mention types of internal packages that have moved, and that no program could name.
	'\./(saved\.terms\.Methods|transport\.(\(\*Actor\)\.SetShare|Guest\.Group)|vat/ref\.\(\*Incoming\)\.Begins): changed from '
)

not_internal() { sed '/^Ignoring internal package /d'; }

# Programs of the releases work with the packages of today: their examples and the tests of those. Most examples of the newest
# releases are the same today, so only the others run. ./check long_released_programs runs all.
check_released_programs() { for_releases test_programs "${releases[0]}" && for_releases test_changed_programs "${newest_releases[@]}"; }

test_changed_programs() {
	local changed
	changed=$(git diff --name-only --no-renames --diff-filter=MD "$1" -- 'examples/*.go' ':!*_test.go') || return
	[[ -z $changed ]] || test_programs "$1" "$(sed -E "s|(.*)/.*| $vatwork/released/\\1 |" <<<"$changed")"
}

# Tests the examples of release $1. If $2 is given, it selects those that are or import a package on one of its lines.
#
# The examples get a module of their own, so that the packages of today need not be compiled again, and aren't optimized.
# Their tests use internal helpers, which have moved. The test of one example expects the text of an error.
test_programs() {
	local programs=$scratch/programs-$1 selected
	mkdir "$programs" && git archive "$1" examples | tar -x -C "$programs" && cp go.mod go.sum "$programs" || return
	find "$programs" -type f -print0 | xargs -0 sed -i -E -e "s|$vatwork/examples/|$vatwork/released/examples/|" \
		-e "s,$vatwork/internal/(browser|lightactors|pg)\",$vatwork/internal/testutil/\\1\"," -e "s|\"$vatwork/internal/system\"|system \"$vatwork/internal/osutil\"|"
	go mod edit -module "$vatwork/released" -require "$vatwork@v0.0.0" -replace "$vatwork=$PWD" "$programs/go.mod" &&
		selected=$(GOWORK=off go -C "$programs" list -f ' {{.ImportPath}} {{join .Deps " "}} ' ./examples/... | grep -F "${2:-}" | cut -d ' ' -f 2) &&
		(cd "$programs" && export GOWORK=off GOFLAGS="$(go env GOFLAGS) '-gcflags=./...=-N -l -dwarf=false'" &&
			go vet $selected && selected=$(sed '\|/objects$|d' <<<"$selected") && { [[ -z $selected ]] || "$OLDPWD/.ci/test" $selected; })
}
