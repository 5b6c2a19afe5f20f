# shellcheck shell=bash
# Prepares the shell of a page. It runs in new namespaces, with REPOSITORY, SCRATCH and PAGE set by run_test.go.

export TESTDATA=$REPOSITORY/tests/docs/testdata
export PATH=$REPOSITORY/bin:$TESTDATA/bin:$REPOSITORY/.cache/docs/python/bin:$PATH:/usr/sbin
export PIP_NO_INDEX=1 PIP_FIND_LINKS=$REPOSITORY/.cache/docs/wheels
export npm_config_offline=true npm_config_cache=$REPOSITORY/.cache/docs/npm
export CGO_ENABLED=0 GOFLAGS=-trimpath # as in `make build`, so that Go finds the packages in its cache
unset "${!SEMSERVER_@}" "${!SEMCTL_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
unset ARGS MAKEFLAGS MAKELEVEL # of `make test-docs`, which a page's own make must not inherit
unset PYTHONDONTWRITEBYTECODE  # uv installs no bytecode, so every program would compile its libraries again

# The host names in the pages are this machine. It has the second address after start_network.
ip link set lo up || exit
echo "127.0.0.1 localhost $HOSTNAME vllm api.example.com sem-1 sem-2 sem-3" >"$SCRATCH/hosts"
echo "10.0.0.100 SERVER semserver.internal" >>"$SCRATCH/hosts"
mount --bind "$SCRATCH/hosts" /etc/hosts || exit

# redis-cli formats its replies only for a terminal, and the pages show them formatted. So ask for that format, unless the
# page pipes or redirects the output.
redis-cli() {
  if [ /proc/self/fd/1 -ef "$STEP.out" ]; then
    set -- --no-raw "$@"
  fi
  command redis-cli "$@"
}

# curl shows no progress in a terminal.
export CURL_HOME=$SCRATCH
echo no-progress-meter >"$CURL_HOME/.curlrc"

# confirm FILE runs the commands of a file in a terminal, and answers their question with yes.
confirm() {
  { await grep -q 'y/N' "$STEP.out" && echo y; } | script --quiet --return --command "bash $1" /dev/null
}

# shellcheck source=helpers.sh
source "$TESTDATA/helpers.sh" || exit
if [ -f "$TESTDATA/pages/$PAGE.sh" ]; then
  # shellcheck source=/dev/null
  source "$TESTDATA/pages/$PAGE.sh" || exit
fi

# begin_step FILE and end_step surround each step. end_step prints the status of the command that has failed, or 0.
begin_step() {
  STEP=$1
  step_status=0
}
end_step() { echo "$step_status"; }

# A step ends at the first command that fails, also inside a function. `set -e` would end the page's shell instead.
# So the trap returns from each function in turn, and at last from the step's file.
set -o errtrace
trap 'must_return $? && return 1' ERR

# must_return STATUS records the step's first failure, and reports whether there is something to return from.
must_return() {
  if ((BASH_SUBSHELL > 0)); then
    return 1 # a subshell goes on, as in a terminal, and only its exit status counts
  fi
  if ((step_status == 0)); then
    step_status=$1
    echo "$BASH_COMMAND" >"$STEP.failed" # for the message of run_test.go
  fi

  # Once the step's file has returned, this function is the only one on the stack.
  ((${#FUNCNAME[@]} > 1))
}
