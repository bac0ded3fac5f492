name: Polyarch
description: Test each kind of write of your application with faults, retries and races.

inputs:
  system:
    description: A Compose file, a Procfile, or the folder that has one.
    default: .
  baseline:
    description: A record from polyarch break --json. The errors and the open questions that it has do not fail the job.
    default: ""
  fail-on:
    description: error or warning. By default, a warning does not fail the job.
    default: ""
  tests:
    description: A command that uses the application at $POLYARCH_URL. By default, polyarch.yaml has the requests.
    default: ""
  as:
    description: Architectures to try in place of faults, such as replicas,cdn, or all.
    default: ""
  since:
    description: "A revision to upgrade from in place of faults, such as a pull request's base. It needs fetch-depth: 0."
    default: ""
  runtime:
    description: docker or local. By default, a Compose file runs in its containers if an engine answers.
    default: ""
  time-limit:
    description: No experiment begins after this time.
    default: 10min
  name:
    description: The name of the artifact and of the category in code scanning. Each use in a workflow needs its own.
    default: polyarch
  code-scanning:
    description: "Whether to upload the findings as SARIF, which needs the permission security-events: write."
    default: "true"

outputs:
  exit-code:
    description: 0 if all was judged and there is no error, 1 for an error, 2 for bad use, and 3 if anything was not judged.
    value: ${{ steps.break.outputs.exit-code }}
  results:
    description: The folder with the page, the record, the saved findings, and the files in SARIF and JUnit XML.
    value: ${{ steps.break.outputs.results }}

# Inputs reach the shell only through variables, so that it never reads them as code.
runs:
  using: composite
  steps:
    - id: python
      uses: actions/setup-python@v7
      with:
        python-version: "3.14"
        update-environment: false # the application and its tests keep their own Python

    - name: Install Polyarch
      shell: bash
      env:
        PYTHON: ${{ steps.python.outputs.python-path }}
      run: |
        "$PYTHON" -m venv "$RUNNER_TEMP/polyarch"
        "$RUNNER_TEMP/polyarch/bin/pip" install --quiet --no-deps --require-hashes -r "$GITHUB_ACTION_PATH/requirements/base.lock"
        "$RUNNER_TEMP/polyarch/bin/pip" install --quiet --no-deps "$GITHUB_ACTION_PATH"

    - name: Test the writes
      id: break
      shell: bash
      env:
        INPUT_SYSTEM: ${{ inputs.system }}
        INPUT_BASELINE: ${{ inputs.baseline }}
        INPUT_FAIL_ON: ${{ inputs.fail-on }}
        INPUT_TESTS: ${{ inputs.tests }}
        INPUT_AS: ${{ inputs.as }}
        INPUT_SINCE: ${{ inputs.since }}
        INPUT_RUNTIME: ${{ inputs.runtime }}
        INPUT_TIME_LIMIT: ${{ inputs.time-limit }}
      run: |
        results=$(mktemp -d "$RUNNER_TEMP/results.XXXXXX")
        code=0
        # A path that begins with a hyphen must not become an option.
        "$RUNNER_TEMP/polyarch/bin/polyarch" break "${INPUT_SYSTEM/#-/./-}" "--time-limit=$INPUT_TIME_LIMIT" \
          ${INPUT_BASELINE:+"--baseline=$INPUT_BASELINE"} \
          ${INPUT_FAIL_ON:+"--fail-on=$INPUT_FAIL_ON"} \
          ${INPUT_TESTS:+"--tests=$INPUT_TESTS"} \
          ${INPUT_AS:+"--as=$INPUT_AS"} \
          ${INPUT_SINCE:+"--since=$INPUT_SINCE"} \
          ${INPUT_RUNTIME:+"--on=$INPUT_RUNTIME"} \
          --report "$results" --json "$results/record.json" --sarif "$results/findings.sarif" \
          --junit "$results/junit.xml" --summary "$GITHUB_STEP_SUMMARY" || code=$?
        # With these files, "polyarch replay FILE compose.yaml" repeats a finding on another machine.
        project=${INPUT_SYSTEM/#-/./-}
        [ -d "$project" ] || project=$(dirname "$project")
        for finding in "$project"/.polyarch/*.json; do
          if grep -qs '^  "polyarch": "finding ' "$finding"; then cp "$finding" "$results"; fi
        done
        {
          echo "results=$results"
          echo "exit-code=$code"
          # An incomplete run would close the alerts that it never looked for, even if it has findings.
          if grep -qs '"executionSuccessful": true' "$results/findings.sarif"; then
            echo "sarif=$results/findings.sarif"
          fi
        } >> "$GITHUB_OUTPUT"
        exit "$code"

    - if: ${{ !cancelled() && steps.break.outputs.results }}
      uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.name }}
        path: ${{ steps.break.outputs.results }}

    - if: ${{ !cancelled() && steps.break.outputs.sarif && inputs.code-scanning == 'true' }}
      uses: github/codeql-action/upload-sarif@v4
      with:
        sarif_file: ${{ steps.break.outputs.sarif }}
        category: ${{ inputs.name }}
