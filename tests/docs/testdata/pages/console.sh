# shellcheck shell=bash
# Functions for the directives of docs/operation/console.md.

check_that_viewer_can_only_read() {
  semctl create jobs 1
  curl --fail --user viewer:secret localhost:7362/v1/semaphores | matches jobs
  as_user viewer SEM.NODE LIST | matches leader

  as_user viewer SEM.RESIZE jobs 2 | matches NOPERM
  as_user viewer SEM.ACQUIRE jobs | matches NOPERM
  as_user viewer SEM.DELETE jobs | matches NOPERM
  as_user viewer SEM.NODE TRANSFER | matches NOPERM
}
