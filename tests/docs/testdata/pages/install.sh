# shellcheck shell=bash
# Functions for the directives of docs/operation/install.md.

# publish_repository makes git find this copy of the repository at its address on GitHub. Go takes all other modules from
# this machine's cache. Both installations end up in the scratch directory.
publish_repository() {
  git init --quiet
  git add .
  git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit --quiet --message test
  export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://$PWD.insteadOf GIT_CONFIG_VALUE_0=https://github.com/semserver/semserver

  local cache toolchain
  cache=$(go env GOMODCACHE)
  toolchain=$(go env GOROOT)
  export PATH=$toolchain/bin:$PATH GOTOOLCHAIN=local
  export GOPROXY=file://$cache/cache/download GOPRIVATE=github.com/semserver/semserver GOSUMDB=off
  export GOMODCACHE=$SCRATCH/modules GOBIN=$SCRATCH/bin GOFLAGS="$GOFLAGS -modcacherw"

  python3 -m venv "$SCRATCH/venv"
  # shellcheck source=/dev/null
  source "$SCRATCH/venv/bin/activate"
}

check_installation() {
  "$GOBIN/semserver" --version
  "$GOBIN/semctl" --version
  python3 -c 'import semserver; print(semserver.__file__)' | matches /venv/
}
