import type { EngineNode } from '@holdfast/domain';
import { LAYOUT } from './layout.js';

const READ_TIMEOUT_MS = 30_000;

/** An event's header has 19 bytes, and type 162 is a GTID (https://mariadb.com/kb/en/gtid_event/). A file may be purged meanwhile. */
const FIRST_GTID = String.raw`
chdir($ARGV[0]) and open(my $index, '<', 'binlog.index') or die "binlog.index: $!\n";
chomp(my @names = <$index>);
for my $name (@names) {
  open(my $log, '<:raw', $name) or $!{ENOENT} ? next : die "$name: $!\n";
  for (my $at = 4; seek($log, $at, 0) && read($log, my $event, 31) == 31; ) {
    my ($type, $server, $length, $number, $domain) = unpack('x4 C V V x6 Q< V', $event);
    if ($type == 162) { print "$domain-$server-$number"; exit }
    last if $length < 19;
    $at += $length;
  }
}`;

/**
 * Returns the first GTID that the node's binary log still has, or undefined for an empty log.
 *
 * Reads the files, because SHOW BINARY LOGS and SHOW BINLOG EVENTS need the log's lock. While one commit waits for a replica, the next holds that
 * lock, so a new primary would never answer the check for the replica that it waits for.
 */
export const firstInLog = async ({ machine }: EngineNode): Promise<string | undefined> =>
  (await machine.run({ argv: ['perl', '-e', FIRST_GTID, LAYOUT.data], timeoutMs: READ_TIMEOUT_MS })).stdout || undefined;
