// ColumnStore's paths and shared memory have fixed names, and its processes take no passwords. So each server gets namespaces of its own.
import { LAYOUT } from './layout.js';

/**
 * bubblewrap's options for a process that sees only the system's programs, and no network.
 * It keeps the machine's process ids: ColumnStore looks itself up in /proc, and containers do not allow a new one.
 */
export const ISOLATION = [
  '--unshare-user --unshare-net --unshare-ipc --die-with-parent --dev /dev --bind /proc /proc --ro-bind /sys /sys --dir /tmp',
  ...['/usr', '/bin', '/sbin', '/lib', '/lib64'].map((path) => `--ro-bind-try ${path} ${path}`),
  ...['alternatives', 'ld.so.cache', 'localtime', 'hosts', 'ssl'].map((name) => `--ro-bind-try /etc/${name} /etc/${name}`),
];

/**
 * Arguments: an address, two ports and a command. Runs the command with a socket for each port as descriptors 3 and 4.
 * A socket stays in the network in which it was made, so clients reach MariaDB and nothing else.
 */
const BIND = `use Socket qw(:DEFAULT getaddrinfo); use POSIX ();
$^F = 9;
my ($address, @ports) = splice(@ARGV, 0, 3);
POSIX::close($_) for 3, 4;
my @sockets = map {
  my ($error, $found) = getaddrinfo($address, $_, { socktype => SOCK_STREAM });
  my $socket;
  !$error && socket($socket, $found->{family}, SOCK_STREAM, 0) && setsockopt($socket, SOL_SOCKET, SO_REUSEADDR, 1) && bind($socket, $found->{addr})
    or die "holdfast: port $_ of $address cannot be used: ", $error || $!, "\\n";
  $socket;
} @ports;
exec @ARGV or die "holdfast: $ARGV[0] cannot be run: $!\\n";`;

/**
 * The service's program. Arguments: the server's root, the folder of the programs and, except for a sandbox, an address and two ports.
 * bubblewrap passes on no signals, so closing its input asks the supervisor to stop.
 */
export const STARTER = `# Written by Holdfast.
set -eu
umask 077
root=$1 prefix=\${2%/bin}
shift 2
cd "$root"
if [ ! -e ${LAYOUT.unfinished} ] && [ ! -d ${LAYOUT.mariadb}/mysql ]; then
  echo 'holdfast: the data of this node is missing. Mount its disk, or restore a backup.'
  exit 1
fi

# All processes inherit the lock, so none of an earlier start is left.
exec 7> server.lock
flock 7
ulimit -n "$(ulimit -Hn)"
[ "$(ulimit -n)" -le 65536 ] || ulimit -n 65536

rm -rf ${LAYOUT.run}
mkdir -p ${LAYOUT.columns} ${LAYOUT.run}/{etc,tmp/rdwrscratch,log/{cpimport,install,trace,data/bulk/{job,tmpjob,data/import}}}
cp ${LAYOUT.settings} ${LAYOUT.run}
cp ${LAYOUT.engineConfig} "$prefix"/../etc/columnstore/{ErrorMessage,MessageFile}.txt ${LAYOUT.run}/etc
# Bulk loads give their files to this account.
echo "mysql:x:$(id -u):$(id -g)::/:/bin/false" > ${LAYOUT.run}/passwd

# Not the whole root, which has the keys of backups.
own_files=()
for file in ${[LAYOUT.scripts, LAYOUT.tls, LAYOUT.config, LAYOUT.accounts, LAYOUT.variables].join(' ')}; do
  own_files+=(--ro-bind-try "$root/$file" "$root/$file")
done

# The paths of the character sets and of cpimport.bin are compiled in. The system's programs remain in /bin.
relocated=()
[ "$prefix" = /usr ] || relocated=(--tmpfs /usr/share --ro-bind "$prefix/share/mysql" /usr/share/mysql --ro-bind "$prefix/bin" /usr/bin)

command=(bwrap
  ${ISOLATION.join('\n  ')}
  "\${relocated[@]}" --ro-bind "$prefix" "$prefix"
  "\${own_files[@]}"
  --bind "$root/${LAYOUT.data}" "$root/${LAYOUT.data}" --bind "$root/${LAYOUT.run}" "$root/${LAYOUT.run}"
  --bind "$root/${LAYOUT.columns}" /var/lib/columnstore
  --bind "$root/${LAYOUT.run}/etc" /etc/columnstore --ro-bind "$root/${LAYOUT.run}/passwd" /etc/passwd
  --bind "$root/${LAYOUT.run}/log" /var/log/mariadb/columnstore
  --chdir "$root" bash ${LAYOUT.scripts}/supervise "$prefix" $(($# > 0)))
[ $# = 0 ] || command=(perl -e '${BIND}' "$@" "\${command[@]}")

trap 'exec 6>&-' TERM
exec 6> >(exec "\${command[@]}")
server=$!
until wait $server; do
  status=$?
  kill -0 $server 2> /dev/null || exit $status
done
`;
