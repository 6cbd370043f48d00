import { createHash } from 'node:crypto';
import { ACCOUNT, DATA_DIRECTORY, ROOT_DIRECTORY, WANTED_DIRECTORY } from './transport.js';
import { ADDRESS_SCRIPT } from './address-script.js';
import { LEASE_SCRIPT } from './lease-script.js';
import { RUNNER_SCRIPT, SESSION_SCRIPT } from './runner-script.js';
import { rootLock } from './root-lock.js';

/** Exit codes of the exchange script. */
export const EXCHANGE_EXIT_CODES = { missing: 44, refused: 45, timeout: 46, tooLong: 47 } as const;

/**
 * Sends its standard input to a Unix socket and writes what is answered. The socket's folder is entered first: a socket's address
 * holds at most 107 bytes (unix(7)), a path may be longer. The limit begins when this program does.
 */
const EXCHANGE_SCRIPT = `#!/usr/bin/perl
# perl exchange.pl FOLDER NAME MILLISECONDS ANSWER_BYTES_MAX
use strict;
use warnings;
# No module for sockets: loading one takes longer than the exchange, and a failover makes several. The numbers are Linux's.
my ($AF_UNIX, $SOCK_STREAM, $MSG_DONTWAIT) = (1, 1, 0x40);

my ($folder, $name, $milliseconds, $answer_max) = @ARGV;
my $left = $milliseconds / 1000;
sub refuse { print STDERR "$!\\n"; exit($!{ENOENT} || $!{ENOTDIR} ? ${EXCHANGE_EXIT_CODES.missing} : $!{ECONNREFUSED} ? ${EXCHANGE_EXIT_CODES.refused} : 1) }

my $text = do { local $/; <STDIN> } // '';
$SIG{ALRM} = sub { exit ${EXCHANGE_EXIT_CODES.timeout} };
$SIG{PIPE} = 'IGNORE';
# For a listener that does not accept; whole seconds are all that alarm knows.
alarm(int($left) + 2);
chdir($folder) or refuse();
socket(my $socket, $AF_UNIX, $SOCK_STREAM, 0) or refuse();
connect($socket, pack('S Z108', $AF_UNIX, $name)) or refuse();
my ($fd, $is_told, $answered) = (fileno($socket), 0, 0);
for (;;) {
  my ($readable, $writable) = ('', '');
  vec($readable, $fd, 1) = 1;
  vec($writable, $fd, 1) = 1 unless $is_told;
  (my $ready, $left) = select($readable, $writable, undef, $left);
  exit ${EXCHANGE_EXIT_CODES.timeout} if $ready == 0 || $left <= 0;
  if (!$is_told && vec($writable, $fd, 1)) {
    my $written = $text eq '' ? 0 : send($socket, substr($text, 0, 65536), $MSG_DONTWAIT);
    refuse() unless defined $written || $!{EAGAIN};
    substr($text, 0, $written // 0, '');
    if ($text eq '') { shutdown($socket, 1); $is_told = 1 }
  }
  next unless vec($readable, $fd, 1);
  my $count = sysread($socket, my $piece, 65536);
  next if !defined $count && $!{EAGAIN};
  refuse() unless defined $count;
  exit 0 if $count == 0;
  $answered += $count;
  exit ${EXCHANGE_EXIT_CODES.tooLong} if $answered > $answer_max;
  syswrite(STDOUT, $piece);
}
`;

/** Exit codes of the services script. */
export const SERVICE_EXIT_CODES = { stillRunning: 124, notRunning: 46 } as const;

/**
 * Changes one service of a Debian machine, as root; changes of one machine's services happen one after the other.
 *
 * A unit starts only while its file is in the folder of wanted services (ConditionPathExists). Removing the file keeps it stopped despite
 * automatic restarts and reboots. `systemctl stop` is not used while the program runs, because it cannot be cancelled after a timeout.
 */
const SERVICES_SCRIPT = `#!/bin/sh
# sh services.sh ensure|stop|reload|remove SERVICE [ARGUMENT...]
set -eu
verb=$1 name=$2
shift 2
unit=holdfast-$name.service
file=/etc/systemd/system/$unit
wanted=${WANTED_DIRECTORY}/$name
enabled=/etc/systemd/system/multi-user.target.wants/$unit

property() { systemctl show --value --property="$1" "$unit"; }

signal_main() { systemctl --quiet kill --kill-who=main --signal="$1" "$unit" 2> /dev/null; }

# Waits for the program that had this number; a number given again soon after is not taken for it by its unit.
main_is_gone_within() {
  deadline=$(($(date +%s%N) + $1 * 1000000))
  while [ -d "/proc/$main" ] && [ "$(property MainPID)" = "$main" ]; do
    [ "$(date +%s%N)" -lt "$deadline" ] || return 1
    sleep 0.02
  done
}

# SIGNAL MILLISECONDS KILL(yes|no): also what the program left behind, and a start that systemd has planned.
stop() {
  [ -f "$file" ] || return 0
  rm -f "$wanted"
  sync -d ${WANTED_DIRECTORY}
  main=$(property MainPID)
  if [ "$main" != 0 ]; then
    signal_main "$1" || :
    if ! main_is_gone_within "$2"; then
      if [ "$3" = no ]; then
        : > "$wanted"
        return ${SERVICE_EXIT_CODES.stillRunning}
      fi
      systemctl --quiet kill --signal=KILL "$unit" || :
    fi
  fi
  systemctl --quiet stop "$unit"
}

# The unit's text is our standard input.
ensure() {
  text=$(cat; echo .)
  text=\${text%.}
  is_same=no
  if [ -f "$file" ]; then
    if [ "$(cat "$file"; echo .)" = "$text." ]; then is_same=yes; else stop "$(property KillSignal)" 90000 yes; fi
  fi
  if [ "$is_same" = no ]; then
    printf %s "$text" > "$file.unfinished"
    sync -d "$file.unfinished"
    # As 'systemctl enable' does, which would have systemd read all units once more.
    mkdir -p "\${enabled%/*}"
    ln -sfn "$file" "$enabled"
    is_new=$([ -f "$file" ] || echo yes)
    mv "$file.unfinished" "$file"
    # systemd reads a new unit when it is first named. Reading all units takes long, and clients may be waiting for this service.
    [ "$is_new" = yes ] && [ "$(property LoadState)" = loaded ] || systemctl daemon-reload
  fi
  # One that was killed between its two last steps, by a newer fencing token or with its connection.
  [ "$(property NeedDaemonReload)" != yes ] || systemctl daemon-reload
  [ -L "$enabled" ] || systemctl --quiet enable "$unit"
  : > "$wanted"
  sync -d "$wanted" ${WANTED_DIRECTORY}
  case $(property SubState) in
    running) ;;
    # Does not wait for the pause before the next start.
    *) systemctl --quiet restart "$unit" || : ;;
  esac
  # If the program cannot be started, the unit's state and log show it. A unit that cannot be loaded is a bug of Holdfast.
  [ "$(property LoadState)" = loaded ] || { echo "systemd does not take $unit: $(property LoadError)" >&2; exit 1; }
}

reload() {
  main=$([ -f "$file" ] && property MainPID || echo 0)
  [ "$main" != 0 ] && signal_main "$1" || exit ${SERVICE_EXIT_CODES.notRunning}
}

remove() {
  if [ -f "$file" ]; then stop "$(property KillSignal)" 90000 yes; fi
  rm -f "$wanted" "$file" "$enabled"
  if [ "$(property LoadState)" != not-found ]; then
    systemctl daemon-reload
    systemctl --quiet reset-failed "$unit" 2> /dev/null || :
  fi
}

${rootLock('services', 180)}
"$verb" "$@"
`;

const SCRIPTS = {
  'runner.pl': RUNNER_SCRIPT, 'exchange.pl': EXCHANGE_SCRIPT, 'lease.pl': LEASE_SCRIPT, 'address.pl': ADDRESS_SCRIPT,
  'services.sh': SERVICES_SCRIPT, 'session.pl': SESSION_SCRIPT,
};

/** Each version of the scripts has its own folder, so that two versions of Holdfast can use the same machine. */
const SCRIPTS_DIRECTORY = `/usr/local/lib/holdfast/${createHash('sha256').update(JSON.stringify(SCRIPTS)).digest('hex').slice(0, 12)}`;

export const RUNNER_PATH = `${SCRIPTS_DIRECTORY}/runner.pl`;
export const EXCHANGE_PATH = `${SCRIPTS_DIRECTORY}/exchange.pl`;
export const LEASE_PATH = `${SCRIPTS_DIRECTORY}/lease.pl`;
export const ADDRESS_PATH = `${SCRIPTS_DIRECTORY}/address.pl`;
export const SESSION_PATH = `${SCRIPTS_DIRECTORY}/session.pl`;
export const SERVICES_PATH = `${SCRIPTS_DIRECTORY}/services.sh`;

/** Marks the end of a script; no script contains this line. */
const END = 'END_OF_HOLDFAST_SCRIPT';

/**
 * A script for `sh -s`, as root, that creates the account, its folders and Holdfast's scripts. Each script is installed atomically, so
 * an interrupted run can be repeated.
 */
export const preparation = (): string => `set -eu
umask 022
if ! { id -u ${ACCOUNT} && getent group ${ACCOUNT}; } > /dev/null 2>&1; then
  # Of two useradd at once, the second would replace the account with one of another ID.
  (umask 077; : >> /run/holdfast-account.lock)
  flock -w 60 /run/holdfast-account.lock \\
    useradd --system --user-group --home-dir ${DATA_DIRECTORY} --no-create-home --shell /usr/sbin/nologin ${ACCOUNT} || id -u ${ACCOUNT} > /dev/null
fi
mkdir -p ${SCRIPTS_DIRECTORY} ${ROOT_DIRECTORY} ${WANTED_DIRECTORY}
mkdir -p -m 700 ${DATA_DIRECTORY}
[ "$(stat -c %U ${DATA_DIRECTORY})" = ${ACCOUNT} ] || chown ${ACCOUNT}:${ACCOUNT} ${DATA_DIRECTORY}
${Object.entries(SCRIPTS).map(([name, text]) => installing(`${SCRIPTS_DIRECTORY}/${name}`, text)).join('')}`;

const installing = (path: string, text: string): string => `if ! [ -s ${path} ]; then
  cat > ${path}.$$ << '${END}'
${text.trimEnd()}
${END}
  sync -d ${path}.$$
  mv ${path}.$$ ${path}
fi
`;
