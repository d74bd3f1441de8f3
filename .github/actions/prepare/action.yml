name: Prepare the runner
description: Give an Ubuntu runner what .ci/install and the tests expect.

runs:
  using: composite
  steps:
    - uses: actions/setup-python@v5
      id: oldest
      with:
        python-version: "3.15"
        update-environment: false
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - name: Use the oldest supported Python
      shell: bash
      run: echo "PYTHON=${{ steps.oldest.outputs.python-path }}" >> "$GITHUB_ENV"
    - name: Allow the user namespaces that the agents' sandboxes need
      shell: bash
      run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    - name: Hand the checkout to root
      # The scripts install packages, and the tests of several accounts, machines and full disks need root.
      shell: bash
      run: sudo chown -R root:root .
