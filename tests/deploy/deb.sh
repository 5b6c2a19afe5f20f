#!/usr/bin/env bash
# Usage: deb.sh PACKAGE
#
# Installs, starts, upgrades and removes a deb. The test runs in private namespaces, on an overlay of the root file
# system that keeps all changes in memory. No systemd runs there, so launch() applies the unit's main settings.
set -Eeuo pipefail
trap 'echo "deb.sh:$LINENO: failed: $BASH_COMMAND" >&2' ERR

unit=/usr/lib/systemd/system/semserver.service
backup=/usr/lib/systemd/system/semserver-backup
config=/etc/semserver/semserver.yaml
enabled=/etc/systemd/system/multi-user.target.wants/semserver.service
scheduled=/etc/systemd/system/timers.target.wants/semserver-backup.timer

setting() { sed -n "s/^$2=//p" "$1"; }

enter_sandbox() {
  exec 3<"$0" 4<"$1" # the mount may hide them
  ip link set lo up
  mount -t tmpfs scratch /mnt
  mkdir /mnt/{upper,work,root}
  mount -t overlay root -o lowerdir=/,upperdir=/mnt/upper,workdir=/mnt/work /mnt/root
  cd /mnt/root
  mount -t proc proc proc
  mount -t tmpfs run run
  mount -t tmpfs dev dev
  touch dev/null && mount --bind /dev/null dev/null
  cat <&3 >run/deb.sh
  cat <&4 >run/semserver.deb
  exec chroot . env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin bash /run/deb.sh
}

# launch UNIT runs ExecStart in the background: as User, without capabilities, and with only StateDirectory and /run writable.
launch() {
  local user state runtime
  user=$(setting "$1" User) state=/var/lib/$(setting "$1" StateDirectory)
  install -d -o "$user" -g "$user" -m "$(setting "$1" StateDirectoryMode)" "$state"
  runtime=$(setting "$1" RuntimeDirectory)
  if [ -n "$runtime" ]; then install -d -o "$user" -g "$user" "/run/$runtime"; fi
  # shellcheck disable=SC2016,SC2046 # the inner shell expands $0, and Environment is several words
  unshare --mount sh -ec 'mount --bind $0 $0; mount -o remount,bind,ro /; exec "$@"' "$state" \
    setpriv --reuid "$user" --regid "$user" --init-groups --no-new-privs --bounding-set -all \
    env $(setting "$1" Environment) sh -c "exec $(setting "$1" ExecStart)" &
}

start() {
  launch $unit
  server=$!
  semctl --timeout 60s list
}

stop() {
  kill $server
  wait $server
}

test_package() {
  echo '== install'
  rm -f /bin/kill /usr/bin/kill # as without procps
  dpkg --install /run/semserver.deb
  warnings=$(systemd-analyze verify --man=no $unit $backup.service $backup.timer 2>&1)
  [[ $warnings != *semserver* ]]
  [ ! -L $enabled ]
  systemctl enable semserver
  start
  semctl acquire demo --capacity 1 --holder job-1 --lease 1h
  MAINPID=$server sh -c "exec $(setting $unit ExecReload)"

  echo '== backup'
  [ ! -L $scheduled ]
  systemctl enable semserver-backup.timer
  [ -L $scheduled ]
  launch $backup.service
  wait $!

  echo '== upgrade: keeps the configuration, the enabled unit and the permit'
  echo 'max-lease: 2h' >>$config
  dpkg-deb --raw-extract /run/semserver.deb /run/next
  sed -i 's/^Version: .*/Version: 999/' /run/next/DEBIAN/control
  dpkg-deb -Znone --build /run/next
  dpkg --install /run/next.deb
  grep -q '^max-lease' $config
  [ -L $enabled ]
  stop
  start
  semctl renew demo job-1
  stop

  echo '== remove: keeps the configuration and the data'
  files=$(dpkg --listfiles semserver | grep -E 'semserver|semctl')
  dpkg --remove semserver
  [[ ! -e /usr/bin/semserver && ! -L $enabled && ! -L $scheduled && -f $config && -f /var/lib/semserver/node.json ]]

  echo '== purge: leaves only the backups'
  dpkg --purge semserver
  for file in $files /var/lib/semserver; do [ ! -e "$file" ]; done
  ls /var/lib/semserver-backup/*.backup
  echo ok
}

if [ "$0" = /run/deb.sh ]; then
  test_package
elif [ $$ -eq 1 ]; then
  enter_sandbox "$1"
elif [ $EUID -eq 0 ]; then
  exec unshare --net --pid --kill-child --mount-proc "$0" "$1"
else
  exec sudo "$0" "$1"
fi
