#!/usr/bin/env bash
# Usage: release.sh
#
# Builds a release as the workflow does, and uses it as its users would: it starts the server from the archive, and
# takes a permit with each library, installed into an empty project. It signs the Maven bundle with a throwaway key, and
# publishes it to a stand-in for Maven Central. It also installs the Java library from a clone, as its README says.
set -Eeuo pipefail
trap 'echo "release.sh:$LINENO: failed: $BASH_COMMAND" >&2' ERR
cd "$(dirname "$0")/../.."
root=$PWD
dist=$root/dist

# No file in the repository has this version, so an artifact can only have it from the tag.
version=9.8.7-rc.6
python_version=9.8.7rc6

work=$(mktemp -d)
export GNUPGHOME=$work/gnupg
mkdir -m 700 "$GNUPGHOME"

clean_up() {
  jobs -p | xargs --no-run-if-empty kill
  wait
  gpgconf --kill all
  rm -rf "$work"
}
trap clean_up EXIT

# in_project NAME COMMAND... runs the command in a new, empty directory.
in_project() {
  echo "== $1"
  mkdir "$work/$1"
  cd "$work/$1"
  "${@:2}"
}

free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }

start_server() {
  tar --extract --file "$dist/github/semserver_${version}_linux_$(dpkg --print-architecture).tar.gz"
  [[ $(./semserver --version) == *"v$version"* ]]

  local address
  address=127.0.0.1:$(free_port)
  ./semserver --listen "$address" --http '' --log-level error &
  export SEMSERVER_ADDR=$address
  ./semctl --timeout 60s list
}

check_files() {
  cd "$dist/github"
  sha256sum --check --quiet checksums.txt
  diff <(awk '{ print $2 }' checksums.txt | sort) <(find . -type f ! -name checksums.txt -printf '%f\n' | sort)

  local manifests
  manifests=$(helm template "semserver-chart-$version.tgz")
  [[ $manifests == *"ghcr.io/semserver/semserver:$version"* ]]
}

# The programs themselves say which modules they contain.
check_notices() {
  local file modules module
  for file in "$dist"/github/*.tar.gz; do
    tar --extract --file "$file" semserver semctl THIRD_PARTY_NOTICES
    modules=$(go version -m semserver semctl | awk '$1 == "dep" { print $2 }')
    [ -n "$modules" ]
    for module in $modules; do
      grep -qF "== $module/" THIRD_PARTY_NOTICES || { echo "$file has no notice for $module" >&2; exit 1; }
    done
  done
  grep -qF 'https://proxy.golang.org/github.com/hashicorp/raft/@v/' THIRD_PARTY_NOTICES
  grep -qF '/*! preact' THIRD_PARTY_NOTICES

  for file in "$dist"/github/*.deb; do
    dpkg-deb --fsys-tarfile "$file" | tar --extract --to-stdout ./usr/share/doc/semserver/THIRD_PARTY_NOTICES | cmp THIRD_PARTY_NOTICES
  done
}

check_monitoring_files() {
  local source file
  for source in deploy/prometheus/alerts.yaml deploy/grafana/dashboard.json; do
    for file in "$dist"/github/*.tar.gz; do
      tar --extract --to-stdout --file "$file" "monitoring/${source##*/}" | cmp "$root/$source"
    done
    for file in "$dist"/github/*.deb; do
      dpkg-deb --fsys-tarfile "$file" | tar --extract --to-stdout "./usr/share/semserver/${source##*/}" | cmp "$root/$source"
    done
  done
}

# check_page COMMAND checks the README on stdin, which a registry shows as the package's page.
check_page() {
  local page
  page=$(cat)
  grep -qxF "    $1" <<<"$page"
  if grep -E '\bclone\b|not on \w+ yet|install \.|<!--' <<<"$page" >&2; then
    echo "these lines do not belong on the page of a release" >&2
    exit 1
  fi
}

use_python() {
  twine check --strict "$1"
  uv venv --quiet --python python3
  uv pip install --quiet "$1"
  check_page "pip install semserver==$version" <"$(echo .venv/lib/*/site-packages/semserver-*.dist-info/METADATA)"
  .venv/bin/python - <<PYTHON
import importlib.metadata, importlib.resources, semserver

assert importlib.metadata.version("semserver") == "$python_version"
assert "](../" not in importlib.metadata.metadata("semserver")["Description"]
assert (importlib.resources.files("semserver") / "py.typed").is_file()
with semserver.permit("python", capacity=1, wait=60) as permit:
    print("token", permit.token)
PYTHON
}

use_typescript() {
  echo '{}' >package.json
  npm install --loglevel=error --no-audit --no-fund "$dist/npm/semserver-client-$version.tgz"
  ls node_modules/@semserver/client/{LICENSE,dist/esm/index.d.ts,dist/cjs/index.d.ts} >/dev/null
  check_page "npm install @semserver/client@$version" <node_modules/@semserver/client/README.md

  local program='new Client().withPermit("node", { capacity: 1, waitMs: 60000 }, (p) => console.log("token", p.token));'
  echo "import { Client } from '@semserver/client'; $program" >main.mjs
  echo "const { Client } = require('@semserver/client'); $program" >main.cjs
  node main.mjs
  node main.cjs
}

sign_bundle() {
  local gpg=(gpg --batch --quiet --pinentry-mode loopback --passphrase 'pass phrase') key
  "${gpg[@]}" --quick-generate-key 'Throwaway <test@example.com>' ed25519 sign 1d
  key=$("${gpg[@]}" --armor --export-secret-keys)
  MAVEN_GPG_KEY=$key MAVEN_GPG_PASSPHRASE='pass phrase' "$root/tools/release-maven" sign "$dist/maven" bundle.zip
}

publish_bundle() {
  local port
  port=$(free_port)
  python3 "$root/tests/deploy/central.py" "$port" "$work/central" &
  curl --silent --retry 30 --retry-connrefused --retry-delay 1 "127.0.0.1:$port" >/dev/null
  export CENTRAL_API=http://127.0.0.1:$port CENTRAL_USERNAME=user CENTRAL_PASSWORD=secret

  sign_bundle
  cp bundle.zip unsigned.zip
  zip --quiet --delete unsigned.zip '*-javadoc.jar.asc'
  if "$root/tools/release-maven" publish unsigned.zip 2>rejected; then
    echo 'publishing a bundle that lacks a signature has succeeded' >&2
    exit 1
  fi
  grep -q 'has rejected the bundle.*javadoc.jar.asc' rejected

  "$root/tools/release-maven" publish bundle.zip
}

# use_java DEPENDENCY runs a program whose pom.xml has this <dependency> element.
use_java() {
  cat >pom.xml <<XML
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId>
  <artifactId>example</artifactId>
  <version>1</version>
  <repositories>
    <repository><id>release-test</id><url>file://$work/central</url></repository>
  </repositories>
  <dependencies>
    $1
  </dependencies>
</project>
XML
  cat >Main.java <<'JAVA'
import io.github.semserver.*;
import java.time.Duration;

class Main {
    public static void main(String[] args) throws Exception {
        try (Semserver semserver = Semserver.create();
                Permit permit = semserver.semaphore("java").capacity(1).acquire(Duration.ofSeconds(60))) {
            System.out.println("token " + permit.token());
        }
    }
}
JAVA
  maven_dependency copy-dependencies -DoutputDirectory=lib
  java --class-path 'lib/*' Main.java
}

maven_dependency() {
  mvn --batch-mode --quiet --strict-checksums "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:$1" "${@:2}"
}

# Maven keeps every version that it has downloaded or installed. Without this, we would test the jar of an earlier run.
forget_java_library() {
  maven_dependency purge-local-repository -DmanualInclude=io.github.semserver:semserver -DreResolve=false
}

use_released_java() {
  forget_java_library
  use_java "<dependency><groupId>io.github.semserver</groupId><artifactId>semserver</artifactId><version>$version</version></dependency>"
  [ "$(ls lib)" = "semserver-$version.jar" ]
}

use_java_from_clone() {
  local readme=$root/sdk/java/README.md
  forget_java_library
  git -C "$root" ls-files -z sdk/java | tar --directory "$root" --null --files-from - --create | tar --extract
  bash -ec "$(grep '^    mvn ' "$readme") --batch-mode --quiet"
  use_java "$(sed -n '/^<dependency>/,/^<\/dependency>/p' "$readme")"
}

tools/release-build "v$version"
in_project files check_files
in_project notices check_notices
in_project monitoring check_monitoring_files
in_project server start_server
in_project wheel use_python "$dist/pypi/semserver-$python_version-py3-none-any.whl"
in_project sdist use_python "$dist/pypi/semserver-$python_version.tar.gz"
in_project npm use_typescript
in_project bundle publish_bundle
in_project maven use_released_java
in_project clone use_java_from_clone
echo ok
