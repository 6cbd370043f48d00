import { createHash, randomUUID } from 'node:crypto';
import type { AttachedRepository, EngineCredentials, EngineNode, LogArchiving } from '@holdfast/domain';
import { MILLISECONDS, timeOn } from '../../kit/backup-workspace.js';
import { COPY_TIMEOUT_MS } from '../../kit/kept-data.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { WrongNodeState } from '../../kit/node-errors.js';
import { waitFor } from '@holdfast/infra/waiting';
import { backupLogin } from '../accounts.js';
import type { Dialect } from '../dialect.js';
import { LAYOUT, pathOn, roleOf } from '../layout.js';
import type { Server } from '../server.js';
import { withSession } from '../session.js';
import { condense } from './archive-runs.js';
import { obsolete, parseArchive, restorableUntil } from './archive.js';

/** Name of the service, and of its folder in the machine's data directory. */
const ARCHIVER = 'binlog-archiver';
const FILES = {
  script: `${ARCHIVER}/archive.sh`,
  login: `${ARCHIVER}/client.cnf`,
  /** Why the last round failed; absent after one that succeeded. */
  problem: `${ARCHIVER}/problem`,
  /** The oldest binary log that was not archived after the last successful round. */
  pending: `${ARCHIVER}/pending`,
  /** Holds the time when this primary began to archive. */
  began: `${ARCHIVER}/began`,
  /** A primary's timeline and promotions, until it has stored the end of its log. Outlasts a reboot, but not a new copy, whose log has another history. */
  timeline: `${LAYOUT.data}/holdfast-timeline`,
  /** A file with this prefix requests a round, and is removed when the round has ended. */
  request: `${ARCHIVER}/flush-`,
} as const;
export const ROUND_SECONDS = 45;
/** After a failover, the successor may store so much of the log a second time. */
const NOTE_SECONDS = 300;
const BATCH_FILES = 32;
const LAG_MS_MAX = 110_000;
const TOOL_TIMEOUT_MS = 60_000;
const POLL_MS = 200;

/** As `countTransactions`; also for the list at the head of a MariaDB log, which has an entry for each server. */
const COUNT = `count() {
  tr -d '][ \\n' | tr , '\\n' | awk -F: '
    NF > 1 { for (i = 2; i <= NF; i++) if ($i ~ /^[0-9]/) sum += (split($i, run, "-") == 2) ? run[2] - run[1] + 1 : 1; next }
    split($0, id, "-") == 3 && id[3] + 0 > last[id[1]] + 0 { last[id[1]] = id[3] }
    END { for (domain in last) sum += last[domain]; printf "%.0f\\n", sum }'
}`;

/** Runs on every node, and works while the node is the primary. Arguments: client, repository program, expression for the position. Names: see archive.ts. */
const SCRIPT = `# Written by Holdfast.
${MILLISECONDS}
client=$1 repository=$2 logged=$3
ask() { timeout 60 "$client" --defaults-file=${FILES.login} --batch --raw --skip-column-names --execute="$1"; }
${COUNT}
position_before() {
  event=$(ask "SHOW BINLOG EVENTS IN '$1' LIMIT 1, 1") || return
  gtids=$(echo "$event" | cut -f 6)
  # MySQL does not list there what it got by a clone.
  case $event in *Previous_gtids*) gtids=$(ask "SELECT GTID_SUBTRACT(CONCAT('$gtids,', @@global.gtid_purged), '')") || return ;; esac
  echo "$gtids" | count
}
name_of() { printf 'binlog-%013d-%013d-%d-%d' "$timeline" "$1" "$2" "$3"; }
push_empty() { "$repository" push "log/$1" "$PWD/${ARCHIVER}/empty"; }

# Reads names, and prints the position up to which they have this server's history; nothing if they say nothing about it.
furthest() {
  awk -F- -v timeline="$timeline" -v promotions="$promotions" '
    function key(number) { return sprintf("%.0f", number) }
    BEGIN {
      most = -1
      limit[key(timeline)] = least = 2 ^ 53
      for (i = split(promotions, all, " "); i > 0; i--) { split(all[i], step, "-"); if (step[3] + 0 < least) least = step[3] + 0; limit[key(step[2])] = least }
    }
    ($1 == "log/binlog" || $1 == "log/reached/timeline") && key($2) in limit {
      to = $NF + 0; if (to > limit[key($2)]) to = limit[key($2)]; if (to > most) most = to
    }
    /failed$/ { failed = 1 }
    END { if (failed) exit 1; if (most >= 0) print key(most) }'
}

# Files arrive in any order, and a node can list only whole folders. So notes in a small folder say up to where nothing is missing.
note() { push_empty "reached/timeline-$timeline-$1" && noted=$1 noted_at=$(date +%s); }
resume() {
  names=$("$repository" list log/reached/) || return
  for promotion in $promotions; do
    case $names in *"timeline-\${promotion%%-*}-"*) ;; *) push_empty "promotion-$promotion" || return ;; esac
  done
  found=$(echo "$names" | furthest)
  # Earlier releases wrote no notes, and stored files in order.
  [ -n "$found" ] || found=$({ "$repository" list log/ unsorted || echo failed; } | furthest) || return
  note "\${found:-0}" && archived=$noted
}

# Stores the closed files that the repository lacks, oldest first.
push_closed() {
  open= missing=
  for file in $(tac ${LAYOUT.data}/binlog.index); do
    file=\${file##*/}
    from=$(position_before "$file") || return
    if [ -z "$open" ]; then open=$file open_from=$from; elif [ "$from" -lt "$to" ]; then missing="$file $from $to $missing"; fi
    [ "$from" -gt "$archived" ] || break
    to=$from
  done
  [ -n "$open" ] || return
  set -- $missing
  while [ $# -gt 0 ]; do
    batch= files=0
    while [ $# -gt 0 ] && [ $((files += 1)) -le ${BATCH_FILES} ]; do
      closed=$(milliseconds -r "${LAYOUT.data}/$1") || return
      batch="$batch $(name_of "$closed" "$2" "$3") ${LAYOUT.data}/$1" last=$3
      shift 3
    done
    "$repository" push-all log/ $batch > /dev/null || return
    archived=$last
  done
}

# Closing a file waits for running commits, and holds the log's lock meanwhile.
semi_sync() { ask "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_%_$1'" | cut -f 2; }
commits_move() {
  [ "$(semi_sync wait_sessions)" != 0 ] || return 0
  confirmed=$(semi_sync yes_tx)
  sleep 1
  [ "$(semi_sync yes_tx)" != "$confirmed" ] || [ "$(semi_sync wait_sessions)" = 0 ] || { echo 'Commits are waiting for a replica.' >&2; return 1; }
}

round() {
  [ -n "$archived" ] || resume || return
  push_closed || return
  now=$(milliseconds)
  gtids=$(ask "SELECT $logged") || return
  position=$(echo "$gtids" | count)
  if [ "$position" -le "$open_from" ] || [ "$position" -le "$archived" ]; then
    push_empty "$(name_of "$now" "$position" "$position")" || return
  else
    commits_move && ask 'FLUSH LOCAL BINARY LOGS' && push_closed || return
    [ "$archived" -ge "$position" ] || { echo "The server has $position transactions, and its log ends with $archived." >&2; return 1; }
  fi
  echo "$open" > ${FILES.pending}
  [ "$noted" != "$archived" ] || return 0
  # A flush and a former primary's last round leave a note at once.
  case $role$requests in *'"role":"primary"'*'${FILES.request}*') [ $(($(date +%s) - noted_at)) -ge ${NOTE_SECONDS} ] || return 0 ;; esac
  note "$archived"
}

try_round() {
  if round 2> ${FILES.problem}.new; then rm -f ${FILES.problem}; return; fi
  cat ${FILES.problem}.new >&2
  mv ${FILES.problem}.new ${FILES.problem}
  return 1
}

read_role() { role=; { read -r role < ${LAYOUT.role}; } 2> /dev/null; }
: > ${ARCHIVER}/empty
timeline= archived=
[ ! -e ${FILES.timeline} ] || read -r timeline promotions < ${FILES.timeline}
[ -z "$timeline" ] || milliseconds > ${FILES.began}
while :; do
  requests=$(echo ${FILES.request}*)
  read_role
  seen=$role
  case $role in
    *'"role":"primary"'* | *'"role":"fenced"'*)
      promoted=$(echo "$role" | sed -n 's/.*"promotedAt":\\([0-9]*\\).*/\\1/p')
      promotions=$(echo "$role" | sed -n 's/.*"promotions":\\[\\([^]]*\\).*/\\1/p' | tr '",' '  ')
      if [ "$timeline" != "\${promoted:-0}" ]; then
        timeline=\${promoted:-0} archived=
        milliseconds > ${FILES.began}
        [ -e ${LAYOUT.unfinished} ] || echo "$timeline $promotions" > ${FILES.timeline}
      fi
      try_round ;;
    *)
      # A former primary stores the end of its log: a successor that was copied lately does not have it.
      if [ ! -s ${FILES.timeline} ] || try_round; then timeline=; rm -f ${FILES.pending} ${FILES.began} ${FILES.timeline}; fi ;;
  esac
  [ "$requests" = '${FILES.request}*' ] || rm -f $requests
  waited=0
  while set -- ${FILES.request}*; [ $waited -lt ${ROUND_SECONDS} ] && [ ! -e "$1" ]; do
    sleep 1
    waited=$((waited + 1))
    read_role
    # No round begins for a fenced primary: clients are waiting for the switchover.
    case $role in "$seen" | *'"role":"fenced"'*) ;; *) break ;; esac
  done
done
`;

/** Options for a local client of the node's server. The socket path is relative, because it is limited to 107 bytes. */
export const renderClientOptions = ({ socketOptions }: Dialect, credentials: EngineCredentials): string => {
  const { user, password } = backupLogin(credentials);
  return `[client]\nprotocol=socket\nsocket=${LAYOUT.data}/server.sock\nuser=${user}\npassword=${password}\n${socketOptions.map((option) => `${option}\n`).join('')}`;
};

/** Copies closed binary logs as files. It is no replication client, so no commit waits for it. */
export class BinlogArchiving implements LogArchiving {
  readonly restorableUntil = restorableUntil;
  readonly obsolete = obsolete;
  readonly condense = condense;

  constructor(private readonly server: Server) {}

  async start(node: EngineNode, credentials: EngineCredentials, repository: AttachedRepository): Promise<void> {
    const { machine } = node;
    const { dialect } = this.server;
    const version = createHash('sha256').update(SCRIPT).digest('hex');
    const options = `# ${version}\n${renderClientOptions(dialect, credentials)}`;
    if ((await readIfThere(machine, FILES.login)) !== options) {
      await this.grantRights(node, credentials);
      await machine.run({ argv: ['mkdir', '-p', '-m', '700', ARCHIVER], timeoutMs: TOOL_TIMEOUT_MS });
      await machine.writeFile(FILES.script, SCRIPT, { mode: 0o600 });
      await machine.writeFile(FILES.login, options, { mode: 0o600 });
    }
    // With the version in its definition, the service is restarted when the script has changed.
    const argv = ['sh', pathOn(node, FILES.script), await this.server.program(node, dialect.clientProgram), repository.program, dialect.position, version] as const;
    await machine.ensureService({ name: ARCHIVER, argv, stopSignal: 'SIGTERM' });
  }

  async stop({ machine }: EngineNode): Promise<void> {
    await machine.removeService(ARCHIVER);
    for (const path of [FILES.timeline, ARCHIVER]) await machine.removePath(path);
  }

  async flush(primary: EngineNode, _credentials: EngineCredentials, signal: AbortSignal): Promise<void> {
    const { machine, name } = primary;
    const requireArchiving = async (): Promise<void> => {
      if (!(await isRunning(primary))) throw new WrongNodeState(name, 'its binary log is not being archived.');
      if ((await roleOf(primary))?.role === 'replica') throw new WrongNodeState(name, 'it is not the primary.');
    };
    await requireArchiving();
    const request = `${FILES.request}${randomUUID()}`;
    await machine.run({ argv: ['touch', request], timeoutMs: TOOL_TIMEOUT_MS });
    const look = async (): Promise<true | undefined> => {
      const isOpen = await machine.fileExists(request);
      await requireArchiving();
      return isOpen ? undefined : true;
    };
    await waitFor(look, { timeoutMs: COPY_TIMEOUT_MS, intervalMs: POLL_MS, signal, onTimeout: () => new WrongNodeState(name, 'its binary log was not archived in time.') });
    const problem = await lastProblem(primary);
    if (problem !== undefined) throw new WrongNodeState(name, `its binary log could not be archived: ${problem}`);
  }

  async findProblem(primary: EngineNode, _credentials: EngineCredentials, archived: readonly string[]): Promise<string | undefined> {
    const { machine, name } = primary;
    if (!(await isRunning(primary))) return `The archiver on ${name} is not running.`;
    const problem = await lastProblem(primary);
    if (problem !== undefined) return `${name} cannot archive its binary log: ${problem}`;
    const now = await timeOn(primary);
    const timeline = (await roleOf(primary))?.promotedAt ?? 0;
    const began = Number(await readIfThere(machine, FILES.began)) || timeline || now;
    const lagMs = now - (parseArchive(archived).segments.findLast((segment) => segment.timeline === timeline)?.timeMs ?? began);
    return lagMs > LAG_MS_MAX ? `The archived binary log of ${name} is ${Math.round(lagMs / 1000)} seconds behind.` : undefined;
  }

  /** A MySQL server started by an earlier Holdfast version lacks the archiver's privileges until it restarts. */
  private grantRights(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    const { dialect } = this.server;
    const { user } = backupLogin(credentials);
    return withSession(dialect, node, credentials.superuser, async (session) => {
      if ((await session.query("SELECT 1 FROM mysql.user WHERE User = ? AND Reload_priv = 'Y'", [user])).length > 0) return;
      await dialect.editAccounts(session, async () => void (await session.query(`GRANT ${dialect.copyRights} ON *.* TO ?@'%'`, [user])));
    });
  }
}

const isRunning = async ({ machine }: EngineNode): Promise<boolean> => (await machine.serviceStatus(ARCHIVER)).state === 'running';

const lastProblem = async ({ machine }: EngineNode): Promise<string | undefined> => {
  const text = await readIfThere(machine, FILES.problem);
  return text === undefined ? undefined : text.trim().split('\n').slice(-3).join(' ') || 'The server is unreachable.';
};

/** The oldest file that a working archiver still needs. One that fails, or is five minutes behind, holds nothing back: a gap is better than a full disk. */
export const firstUnarchived = async ({ machine }: EngineNode): Promise<string | undefined> => {
  const script = `[ ! -e ${FILES.pending} ] || [ -e ${FILES.problem} ] || find ${FILES.pending} -mmin -5 -exec cat {} +`;
  return (await machine.run({ argv: ['sh', '-c', script], timeoutMs: TOOL_TIMEOUT_MS })).stdout.trim() || undefined;
};
