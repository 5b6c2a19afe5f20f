#!/usr/bin/env bash
# Usage: image.sh
#
# Builds the Dockerfile with buildah, starts the image, acquires a permit and takes a backup. It needs neither a daemon
# nor a registry, because it makes stand-ins for the two base images. It runs in private namespaces, and deletes its
# images when it ends.
set -Eeuo pipefail
trap 'echo "image.sh:$LINENO: failed: $BASH_COMMAND" >&2' ERR
cd "$(dirname "$0")/../.."

version=v0.0.0-image-test
nonroot=65532

buildah() { command buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs "$@"; }

# base_image N prints the image of the Dockerfile's Nth FROM.
base_image() { sed -nE 's/^FROM (--\S+ )*(\S+).*/\2/p' Dockerfile | sed -n "$1p"; }

# make_golang has only the programs that the Dockerfile may use. build mounts the Go toolchain into it.
make_golang() {
  [[ $(go env GOVERSION) == go$(base_image 1 | cut -d: -f2)* ]]

  local container root programs=(/bin/sh /bin/mkdir)
  container=$(buildah from scratch)
  root=$(buildah mount "$container")
  # shellcheck disable=SC2046 # one word for each library
  cp --parents --dereference "${programs[@]}" $(ldd "${programs[@]}" | grep -oP '\s\K/\S+' | sort -u) "$root"
  install -d -m 1777 "$root/tmp"
  buildah config --env PATH=/usr/local/go/bin:/bin --env GOPATH=/go --env GOTOOLCHAIN=local --env GOPROXY=off \
    --env HOME=/root "$container"
  buildah commit --quiet --rm "$container" "docker.io/library/$(base_image 1)"
}

# make_distroless has the users, directories and settings of distroless/static:nonroot, and no shell or library.
make_distroless() {
  local container root
  container=$(buildah from scratch)
  root=$(buildah mount "$container")
  install -d "$root/etc" "$root/home"
  install -d -m 1777 "$root/tmp"
  install -d -m 700 -o $nonroot -g $nonroot "$root/home/nonroot"
  printf '%s\n' root:x:0:0::/root:/sbin/nologin nonroot:x:$nonroot:$nonroot::/home/nonroot:/sbin/nologin >"$root/etc/passwd"
  printf '%s\n' root:x:0: nonroot:x:$nonroot: >"$root/etc/group"
  buildah config --user $nonroot --workingdir /home/nonroot \
    --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
  buildah commit --quiet --rm "$container" "$(base_image 2)"
}

# build shares this machine's Go caches, so it compiles only what `make build` would.
build() {
  buildah build --pull-never --build-arg VERSION=$version --tag semserver \
    --volume "$(go env GOROOT):/usr/local/go:ro" \
    --volume "$(go env GOMODCACHE):/go/pkg/mod" \
    --volume "$(go env GOCACHE):/root/.cache/go-build" .
}

# in_container is like `docker exec`, in a container that was started as docs/operation/install.md says.
in_container() {
  buildah run --volume "$work/password:/password:ro" --env SEMSERVER_PASSWORD_FILE=/password "$container" -- "$@"
}

start() {
  # shellcheck disable=SC2046 # the entrypoint may be several words
  in_container $(buildah inspect --format '{{range .OCIv1.Config.Entrypoint}}{{.}} {{end}}' "$container") 2>>"$work/log" &
  in_container semctl --timeout 60s list
}

# The PID namespace has no other server.
server_pid() { pgrep --exact semserver; }

stop() {
  kill "$(server_pid)"
  wait $!
}

test_image() {
  echo '== build'
  make_golang
  make_distroless
  build
  container=$(buildah from --pull-never semserver)
  openssl rand -hex 16 >"$work/password"
  chmod 644 "$work/password"

  echo '== has the license and the notices'
  for file in LICENSE THIRD_PARTY_NOTICES; do cmp $file "$(buildah mount "$container")/usr/share/doc/semserver/$file"; done

  echo '== start: has the version, runs as nonroot, and listens on all interfaces'
  [[ $(in_container semserver --version) == "semserver $version "* ]]
  [[ $(in_container semctl --version) == "semctl $version "* ]]
  start
  [ "$(stat --format %u:%g "/proc/$(server_pid)")" = $nonroot:$nonroot ]
  [ "$(ss --no-header --listening --tcp --numeric | grep -cE ' (\*|0\.0\.0\.0):736[02] ')" = 2 ]
  in_container semctl acquire demo --capacity 1 --holder job-1 --lease 1h

  echo '== restart: keeps the permit'
  stop
  start
  in_container semctl renew demo job-1

  echo '== backup: to a file, and to stdout as with kubectl exec'
  in_container semctl backup /tmp/semserver.backup
  in_container semctl backup - >"$work/backup"

  echo '== restore: both backups have the permit'
  in_container semctl delete demo --force --yes
  in_container semctl restore - --yes <"$work/backup"
  in_container semctl renew demo job-1
  in_container semctl delete demo --force --yes
  in_container semctl restore /tmp/semserver.backup --yes
  in_container semctl renew demo job-1

  stop
  [[ $(<"$work/log") != *level=ERROR* ]]
  echo ok
}

clean_up() {
  if [ $? -ne 0 ] && [ -f "$work/log" ]; then cat "$work/log" >&2; fi
  rm -rf "$work"
}

if [ $$ -eq 1 ]; then
  work=$(mktemp -d)
  trap clean_up EXIT
  export BUILDAH_ISOLATION=chroot
  ip link set lo up
  test_image
else
  go mod download # the build has no network
  sandbox=(unshare --net --pid --kill-child --mount-proc tests/deploy/image.sh)
  if [ $EUID -eq 0 ]; then exec "${sandbox[@]}"; fi
  exec buildah unshare "${sandbox[@]}" # needs subordinate IDs in /etc/subuid and /etc/subgid
fi
