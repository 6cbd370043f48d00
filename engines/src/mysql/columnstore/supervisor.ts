import { METADATA } from './engine-config.js';
import { LAYOUT, PORTS } from './layout.js';

/**
 * Arguments: whether descriptors 3 and 4 are the clients' sockets, and MariaDB's command. Passes it these, its Unix socket and a port for
 * ColumnStore's joins, as systemd would (https://mariadb.com/kb/en/systemd/#systemd-socket-activation). Until now, connections were refused.
 */
const LISTEN = `use Socket;
$^F = 9;
my (@sockets, @names);
if (shift) {
  @sockets = map { open(my $socket, "+<&=", $_) or die "descriptor $_: $!\\n"; $socket } 3, 4;
  @names = qw(clients extra);
}
unlink "${LAYOUT.socket}";
for ([AF_UNIX, pack_sockaddr_un("${LAYOUT.socket}")], [AF_INET, pack_sockaddr_in(${PORTS.mariadb}, INADDR_LOOPBACK)]) {
  my $socket;
  socket($socket, $_->[0], SOCK_STREAM, 0) && bind($socket, $_->[1]) or die "bind: $!\\n";
  push @sockets, $socket;
  push @names, "local";
}
listen($_, SOMAXCONN) or die "listen: $!\\n" for @sockets;
@ENV{qw(LISTEN_PID LISTEN_FDS LISTEN_FDNAMES)} = ($$, scalar @sockets, join(":", @names));
exec @ARGV or die "$ARGV[0]: $!\\n";`;

/** ColumnStore prints its errors, and sends all else only to syslog. Its lower levels quote every statement. */
const PRINT_WARNINGS = `use Socket;
$| = 1;
my $log;
socket($log, AF_UNIX, SOCK_DGRAM, 0) && bind($log, pack_sockaddr_un("/dev/log")) or die "/dev/log: $!\\n";
while (defined recv($log, my $message, 8192, 0)) { print "$2\\n" if $message =~ /^<(\\d+)>.{16}(.*?)\\s*$/s && $1 % 8 == 4 }`;

/**
 * Runs in the server's namespaces. Arguments: the programs' prefix, and 1 if it has sockets for clients.
 * Starts ColumnStore's seven processes and then MariaDB. They do not recover one by one, so all are stopped when one exits.
 * Every start loads the extent map from disk, so a crash needs no other recovery than a clean stop.
 */
export const SUPERVISOR = `# Written by Holdfast.
set -eu
prefix=$1 has_clients=$2
export PATH=$PWD/${LAYOUT.scripts}/bin:$prefix/bin:$prefix/sbin:/usr/bin:/bin COLUMNSTORE_PROGRAMS=$prefix/bin
export LD_LIBRARY_PATH=$prefix/lib/$(uname -m)-linux-gnu
# The vendor's units use it too: with the C library's allocator, the memory of finished queries is not returned.
allocator=/usr/lib/$(uname -m)-linux-gnu/libjemalloc.so.2
[ -e $allocator ] || allocator=
pids=() names=()

start() {
  local name=$1
  shift
  setpriv --pdeathsig KILL "$@" < /dev/null &
  pids+=($!) names+=("$name")
}

all_run() {
  local at
  for at in "\${!pids[@]}"; do
    kill -0 "\${pids[at]}" 2> /dev/null || { echo "holdfast: the program ended: \${names[at]}. All of ColumnStore restarts."; return 1; }
  done
}

# The write engine prints some thirty lines for each bulk load. Errors go to standard error.
serve() {
  local port=$1
  shift
  start "$1" env LD_PRELOAD=$allocator "$@" > /dev/null 3<&- 4<&-
  until grep -q ":$(printf %04X "$port") 00000000:0000 0A" /proc/self/net/tcp; do
    all_run || exit 1
    sleep 0.05
  done
}

has_locks() { timeout 10 viewtablelock 2> /dev/null | grep -qE 'There (is|are) [0-9]+ table lock'; }

# Arguments: a process, and the seconds that it gets.
end() {
  local until=$((SECONDS + $2))
  kill -TERM "$1" 2> /dev/null || return 0
  while kill -0 "$1" 2> /dev/null && ((SECONDS < until)); do sleep 0.05; done
}

start syslog perl -e '${PRINT_WARNINGS}' 3<&- 4<&-
if [ -e ${LAYOUT.unfinished} ]; then
  rm -rf ${LAYOUT.mariadb} /var/lib/columnstore/*
  mkdir -p ${METADATA} /var/lib/columnstore/local
  echo pm1 > /var/lib/columnstore/local/module
  mariadb-install-db --no-defaults --basedir="$prefix" --datadir="$PWD/${LAYOUT.mariadb}" --tmpdir="$PWD/${LAYOUT.run}/tmp" \\
    --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve --force < /dev/null &> ${LAYOUT.run}/install.log &
  installing=$!
else
  bash ${LAYOUT.scripts}/prepare-extent-map ${METADATA}
  load_brm ${METADATA}/BRM_saves || { echo 'holdfast: the extent map of ColumnStore is damaged. Restore a backup.'; exit 1; }
fi

serve ${PORTS.worker} workernode DBRM_Worker1 fg
serve ${PORTS.controller} controllernode fg
# Without -d, these two insist on a limit of exactly 65,536 open files.
serve ${PORTS.primitives} PrimProc -f -d
serve ${PORTS.writeEngine} WriteEngineServer -f -d
serve ${PORTS.executor} ExeMgr -f
# It listens when it has rolled back what a crash has left.
serve ${PORTS.dml} DMLProc -f
serve ${PORTS.ddl} DDLProc -f

if [ -e ${LAYOUT.unfinished} ]; then
  dbbuilder 7 < /dev/null > /dev/null
  wait $installing || { cat ${LAYOUT.run}/install.log; exit 1; }
  find ${LAYOUT.data} -exec sync -d {} +
  rm ${LAYOUT.unfinished}
  sync -d ${LAYOUT.data}
fi

start mariadbd perl -e '${LISTEN}' "$has_clients" mariadbd --defaults-file="$PWD/${LAYOUT.config}" --basedir="$prefix" \\
  --plugin-dir="$prefix/lib/mysql/plugin" --lc-messages-dir="$prefix/share/mysql" --character-sets-dir="$prefix/share/mysql/charsets"
exec 3<&- 4<&-

failed=1 seconds_to_stop=20 cleaned_at=$SECONDS
while all_run; do
  # A status over 128 is the timeout.
  read -r -t 0.2 || (($? > 128)) || { failed=0 seconds_to_stop=86400; break; }
  ((SECONDS - cleaned_at >= 3600)) || continue
  # Each bulk load leaves files.
  find ${LAYOUT.run}/log -ignore_readdir_race -type f -mtime +0 -delete || echo 'holdfast: old logs of bulk loads could not be removed.'
  cleaned_at=$SECONDS
done

end "\${pids[-1]}" $seconds_to_stop
# The writes of the sessions that have just ended are being rolled back.
until=$((SECONDS + (failed ? 2 : 30)))
while ((SECONDS < until)) && has_locks; do sleep 0.2; done
for ((at = \${#pids[@]} - 2; at >= 0; at--)); do end "\${pids[at]}" 5; done
exit $failed
`;

/**
 * Takes the place of cpimport for MariaDB, which builds the command of a bulk load as one text and splits it at blanks.
 * A table's name could so add options, or the name of a file on the node to load.
 */
export const GUARDED_CPIMPORT = `#!/bin/bash
# Written by Holdfast.
usual='^-m 1 -N (-P 1 )?-s [^ ] -e 0 -T [^ ]+ -E [\\]?[^ ] [^ -][^ ]* [^ -][^ ]*$'
[[ $* =~ $usual ]] || exit 1
exec "$COLUMNSTORE_PROGRAMS/cpimport" "$@"
`;
