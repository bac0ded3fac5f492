name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ubuntu:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - {python: "3.14", targets: test lint}
          - {python: "3.15", targets: test-all}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: sudo apt-get update && sudo RUNLEVEL=1 apt-get install -y --no-install-recommends nginx-light redis-server
      - name: Allow the user namespaces in which Compose files run without containers
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: make readme-test
      - run: make demo
      - run: make ${{ matrix.targets }}

  docker:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.14"
      - run: make install
      - name: Break the example shop on the runner's Docker, with the public images
        run: .venv/bin/polyarch run examples/shop/compose.yaml --on docker --quick --json shop.json || test $? = 1
      - name: The shop has weaknesses on purpose, which must have been found
        run: jq --exit-status '.findings | length > 0' shop.json

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: make demo
      - run: make test
