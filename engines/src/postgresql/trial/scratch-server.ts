// Loads a cluster's definitions into a server of its own, without a network port or background workers. Users' functions never run as a superuser there.
import type { EngineNode } from '@holdfast/domain';
import { execJob, removeJob } from '@holdfast/infra/node-jobs';
import { readScript } from '@holdfast/infra/scripts';
import { setUpVersion } from '../in-place/set-up.js';
import { WITHOUT_COLUMN_VERSIONS } from '../migration/transfer.js';
import { type Server, TOOL_TIMEOUT_MS } from '../server.js';
import { ownOptions } from '../sql.js';
import { PROBES, type ProbeKind } from './probes.js';

const TRIAL = 'pg-trial';

/** The functions, relations, columns and settings that a version brings. */
export const BUILT_IN_NAMES = `
  with relations as (select oid, relname from pg_class where (oid < 16384 or relname = 'pg_stat_statements') and relkind in ('r', 'v'))
  select proname || '()' as name from pg_proc where oid < 16384 union select relname::text from relations
  union select relname || '.' || attname from pg_attribute join relations on oid = attrelid
  union select lower(name) || '=' from pg_settings where name !~ '[.]'`;

const SCRIPT = readScript(import.meta.url, 'scratch-server.sh');
const LOAD_FAILURES = readScript(import.meta.url, 'load-failures.pl');

/** Where a version is tried, and how its machine reaches the serving primary. */
export interface TrialSite {
  readonly node: EngineNode;
  readonly env: Readonly<Record<string, string>>;
  readonly conninfoOf: (database: string) => string;
}

/** Scripts for the superuser. Each database's creates the empty database `trial`. */
export interface TrialSetup {
  readonly roles: string;
  readonly databases: readonly { readonly name: string; readonly script: string }[];
}

export interface TrialFailure {
  readonly database: string;
  readonly kind: ProbeKind;
  readonly object: string;
  /** Empty for a definition that was not loaded. */
  readonly sqlState: string;
  readonly reason: string;
}

export interface TrialResult {
  readonly failures: readonly TrialFailure[];
  readonly builtInNames: ReadonlySet<string>;
}

/** The scratch server or one of its tools has failed, so nothing is known about the definitions. */
export class TrialIncomplete extends Error {}

export const runTrial = async (
  server: Server,
  { node, env, conninfoOf }: TrialSite,
  { roles, databases }: TrialSetup,
  signal: AbortSignal,
): Promise<TrialResult> => {
  const { machine } = node;
  const remove = (): Promise<void> => removeJob(machine, TRIAL).then(() => machine.removePath(TRIAL));
  const linesOf = async (file: string): Promise<string[]> => (await machine.readFile(`${TRIAL}/${file}`)).split('\n').filter(Boolean);
  await remove();
  try {
    await machine.run({ argv: ['mkdir', '-m', '700', TRIAL, `${TRIAL}/version`], timeoutMs: TOOL_TIMEOUT_MS });
    await setUpVersion(server, node, `${TRIAL}/version`);
    const likeApplyWorker = 'alter role holdfast_trial set session_replication_role = replica';
    await machine.writeFile(`${TRIAL}/server.sql`, `${likeApplyWorker}; ${roles}; create extension pg_stat_statements schema public; ${BUILT_IN_NAMES}`);
    await machine.writeFile(`${TRIAL}/probes.sql`, PROBES);
    for (const [at, { script }] of databases.entries()) await machine.writeFile(`${TRIAL}/${at + 1}.sql`, script);
    const values = [TRIAL, await server.install(node), ownOptions({ isUnprivileged: true }), WITHOUT_COLUMN_VERSIONS, LOAD_FAILURES];
    const argv = ['bash', '-c', SCRIPT, 'bash', ...values, ...databases.map(({ name }) => conninfoOf(name))] as const;
    const { exitCode, stderr } = await execJob(
      machine,
      { name: TRIAL, key: node.engineVersion, begin: () => ({ argv, env: { ...env, LC_ALL: 'C' } }) },
      { signal },
    );
    if (exitCode !== 0) throw new TrialIncomplete(`The trial of PostgreSQL ${node.engineVersion} on ${node.name} did not finish: ${stderr.trim().slice(-500)}`);
    const failures: TrialFailure[] = [];
    for (const [at, { name: database }] of databases.entries()) {
      for (const line of await linesOf(`${at + 1}.failures`)) {
        const [kind, object = '', sqlState = '', reason = ''] = line.split('\t');
        failures.push({ database, kind: kind as ProbeKind, object, sqlState, reason });
      }
    }
    return { failures, builtInNames: new Set(await linesOf('names')) };
  } finally {
    await remove();
  }
};
