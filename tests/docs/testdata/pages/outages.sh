# shellcheck shell=bash
# Functions for the directives of docs/guides/outages.md.

# check_the_other_examples runs those for TypeScript and Java. The one for Go is part of `make test`.
check_the_other_examples() {
  run-ts examples/testing/export.test.ts | matches 'pass 2'
  java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$REPOSITORY/.cache/sdk/java/*" examples/testing/ExportExample.java |
    paste -s -d ' ' | matches 'refused: capacity lost'
}
