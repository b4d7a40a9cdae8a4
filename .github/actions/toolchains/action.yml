name: toolchains
description: Installs Python, Node.js, the JDK and Maven. A container must already have some release of Maven, as the runners do.
runs:
  using: composite
  steps:
    - uses: actions/setup-python@v6
      if: ${{ !job.container.id }} # its builds are for the runners' own systems
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - name: Have the installed Maven download the required one
      shell: bash
      working-directory: ${{ runner.temp }}
      env:
        MAVEN_VERSION: 3.10.3
      run: |
        mvn -q -B dependency:copy "-Dartifact=org.apache.maven:apache-maven:$MAVEN_VERSION:tar.gz:bin" -DoutputDirectory=.
        tar -xzf "apache-maven-$MAVEN_VERSION-bin.tar.gz"
        echo "$RUNNER_TEMP/apache-maven-$MAVEN_VERSION/bin" >>"$GITHUB_PATH"
