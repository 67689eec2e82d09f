# Publishes the manual. In the repository's settings, the source of Pages must be "GitHub Actions".
name: site

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: site

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    container: debian:bookworm # It has the same MkDocs as check.yml.
    steps:
      - run: apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install -y ca-certificates git mkdocs mkdocs-material
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: mkdocs build
      - uses: actions/upload-pages-artifact@v5
        with:
          path: site

  deploy:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v5
