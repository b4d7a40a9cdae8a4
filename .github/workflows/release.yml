# Publishes the archives, the packages, the image and the chart of a tag.
name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]
permissions: {}
defaults:
  run:
    shell: bash
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    permissions:
      actions: read
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - uses: ./.github/actions/toolchains
      - uses: azure/setup-helm@v5
      - name: Name the version
        run: echo "VERSION=${GITHUB_REF_NAME#v}" >>"$GITHUB_ENV"
      - name: Require the version of the source
        # A prerelease such as v1.2.3-rc1 has the source of 1.2.3.
        run: |
          grep -xF "const Version = \"${VERSION%%-*}\"" internal/cli/version.go ||
            { echo "::error::The tag $GITHUB_REF_NAME does not match internal/cli/version.go."; exit 1; }
      - name: Require a green test workflow
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          result=$(gh run list --repo "$GITHUB_REPOSITORY" --workflow test.yml --event push --commit "$(git rev-parse HEAD)" \
            --limit 1 --json conclusion --jq '.[].conclusion')
          [ "$result" = success ] || { echo "::error::The test workflow has not passed on this commit: ${result:-no result}."; exit 1; }
      - name: Install the emulators
        run: |
          sudo apt-get update -qq
          sudo apt-get install -y -qq --no-install-recommends binutils-mingw-w64-x86-64 qemu-user-static wine wine64
      - uses: mamba-org/setup-micromamba@v3 # for clients/install
        with:
          init-shell: none
      - name: Run the long tests
        run: make test-long test SUITE=chart SKIPS=sandboxes # this job has no root; the nightly workflow runs the ordinary suite and Kafka's tests
      - name: Build the archives and the packages
        run: make dist
      - uses: actions/upload-artifact@v6
        with:
          name: dist
          path: dist
  systems:
    needs: build
    permissions:
      contents: read
    uses: ./.github/workflows/systems.yml
  publish:
    needs: systems
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist
      - uses: azure/setup-helm@v5
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - name: Name the release
        run: |
          {
            echo "VERSION=${GITHUB_REF_NAME#v}"
            echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}"
            echo "CHARTS=oci://ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/charts"
          } >>"$GITHUB_ENV"
      - name: Build the chart
        run: |
          sed -i -e "s|^  repository: quire$|  repository: $IMAGE|" -e 's|^  tag: local .*|  tag: ""|' packaging/helm/quire/values.yaml
          helm package packaging/helm/quire --version "$VERSION" --app-version "$VERSION" --destination dist
          helm template quire "dist/quire-$VERSION.tgz" | grep -F "image: \"$IMAGE:$VERSION\""
          (cd dist && sha256sum "quire-$VERSION.tgz" >>SHA256SUMS)
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
      - name: Build and push the image
        # The archive's binary takes the place of the Dockerfile's build stage, so nothing is compiled under emulation.
        run: |
          for arch in amd64 arm64; do
            name=quire_${VERSION}_linux_$arch
            tar -C "$RUNNER_TEMP" -xf "dist/$name.tar.gz"
            docker buildx build --platform "linux/$arch" --build-context "build=$RUNNER_TEMP/$name/bin" \
              --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" --tag "$IMAGE:$VERSION-$arch" --push .
            docker run --rm --platform "linux/$arch" "$IMAGE:$VERSION-$arch" quire version | grep -F "$VERSION"
          done
          docker buildx imagetools create --tag "$IMAGE:$VERSION" "$IMAGE:$VERSION-amd64" "$IMAGE:$VERSION-arm64"
      - name: Publish the chart and the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          helm push "dist/quire-$VERSION.tgz" "$CHARTS"
          prerelease=false
          [[ $VERSION != *-* ]] || prerelease=true
          gh release create "$GITHUB_REF_NAME" dist/* --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes --prerelease="$prerelease"
