# What .github/workflows/release.yml builds for a tag. To try it: goreleaser release --snapshot --clean
version: 2
project_name: vatwork

env:
  - CGO_ENABLED=0
  - GOWORK=off # the dependencies that "go install" uses

before:
  hooks:
    - mkdir -p completions
    - sh -c 'for shell in bash zsh fish; do go run -trimpath ./cmd/vatnode completion $shell > completions/vatnode.$shell || exit; done'
    - .ci/notices

# The go command records the tag in the programs, and --version prints that.
builds:
  - &command
    id: vatnode
    binary: vatnode
    main: ./cmd/vatnode
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    flags: [-trimpath]
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - <<: *command
    id: vatgen
    binary: vatgen
    main: ./cmd/vatgen

archives:
  - formats: [tar.gz]
    format_overrides:
      - goos: windows
        formats: [zip]
    files: [LICENSE, README.md, completions/*, notices]

checksum:
  name_template: checksums.txt

changelog:
  disable: true # It would list every commit.

release:
  github: {owner: vatwork, name: vatwork}
  prerelease: auto
