# shellcheck shell=bash
# Functions for the directives of sdk/typescript/README.md.

# enter_project changes to an empty npm project, which can reach the clone as ../semserver. `cd -` returns.
enter_project() {
  ln -s "$PWD" "$SCRATCH/semserver"
  mkdir "$SCRATCH/project"
  cd "$SCRATCH/project" || return
  echo '{}' >package.json
}
