name: make
description: Installs what the targets of the Makefile expect on Debian, and runs some of them.
inputs:
  targets:
    description: The arguments of make
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version: 20
    - shell: bash
      run: |
        apt-get update -qq
        apt-get install -y -qq default-jdk-headless e2fsprogs iproute2 maven python3-venv xfsprogs zstd
        git config --global --add safe.directory "$PWD"
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - shell: bash
      env:
        TARGETS_TO_MAKE: ${{ inputs.targets }}
      run: xargs make --keep-going <<<"$TARGETS_TO_MAKE"
