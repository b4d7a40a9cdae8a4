name: make
description: Installs what the targets of the Makefile expect on Debian, and runs some of them.
inputs:
  targets:
    description: The arguments of make
    required: true
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        apt-get update -qq
        apt-get install -y -qq e2fsprogs iproute2 maven xfsprogs zstd
        git config --global --add safe.directory "$PWD"
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - uses: ./.github/actions/toolchains
    - name: Install Python
      shell: bash
      run: |
        micromamba create --quiet --yes --prefix /opt/python --override-channels --channel conda-forge "python=$(cat .python-version)" pip
        mkdir /opt/python-bin # the rest of the environment would hide the system's programs
        ln -s /opt/python/bin/python3 /opt/python-bin
        echo /opt/python-bin >>"$GITHUB_PATH"
    - shell: bash
      env:
        TARGETS_TO_MAKE: ${{ inputs.targets }}
      run: xargs make --keep-going <<<"$TARGETS_TO_MAKE"
