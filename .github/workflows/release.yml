# Publishes a release when its tag is pushed. docs/internals/releasing.md says how to prepare one.
name: release

on:
  push:
    tags: ["v*"]

permissions: {}

concurrency:
  group: release

jobs:
  release:
    runs-on: ubuntu-24.04
    # Only this environment has the key. Its settings can require a review.
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          fetch-depth: 0 # the version is the newest tag
          persist-credentials: false

      - name: Make the files
        env:
          KEY: ${{ secrets.RELEASE_KEY }}
          RELEASE_KEY_PASSWORD: ${{ secrets.RELEASE_KEY_PASSWORD }}
          RELEASES_URL: ${{ github.server_url }}/${{ github.repository }}/releases
        # Debian's compilers and Go's toolchain are those that everybody else can use to build the
        # same files.
        run: |
          image=$(.github/image)
          umask 077
          printf '%s\n' "$KEY" >"$RUNNER_TEMP/release.key"
          umask 022
          docker run --rm -v "$PWD:/skiff" -w /skiff -v "$RUNNER_TEMP/release.key:/run/release.key:ro" \
            -e RELEASE_KEY=/run/release.key -e RELEASE_KEY_PASSWORD -e RELEASES_URL \
            -e GIT_CONFIG_COUNT=1 -e GIT_CONFIG_KEY_0=safe.directory -e GIT_CONFIG_VALUE_0=/skiff \
            "$image" make release
          rm "$RUNNER_TEMP/release.key"

      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        # As a draft, it is invisible until all files are there. A fix for an older version does not
        # become the latest release.
        run: |
          { gh release list --exclude-drafts --limit 1000 --json tagName --jq '.[].tagName'; echo "$GITHUB_REF_NAME"; } |
            scripts/release/channels "$RUNNER_TEMP/channels"
          kind=--latest=false
          if [ "${GITHUB_REF_NAME#*-}" != "$GITHUB_REF_NAME" ]; then
            kind=--prerelease
          elif [ "$GITHUB_REF_NAME" = "$(cat "$RUNNER_TEMP/channels/stable")" ]; then
            kind=--latest
          fi
          gh release create "$GITHUB_REF_NAME" --verify-tag --draft --title "Skiff $GITHUB_REF_NAME" \
            --notes "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md" dist/*
          gh release edit "$GITHUB_REF_NAME" --draft=false "$kind"

      - name: Update the channels
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release view channels >/dev/null 2>&1 ||
            gh release create channels --latest=false --title Channels --notes "The newest version of each channel, for install.sh --channel."
          gh release upload channels --clobber "$RUNNER_TEMP"/channels/*
