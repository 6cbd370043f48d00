// Holdfast's own logins in a cluster, tried with client libraries instead of its drivers.
import { spawnSync } from 'node:child_process';
import { basename } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect } from '@jest/globals';
import pg from 'pg';
import {
  CHECK_ACCOUNT,
  checkPasswordReference,
  LOGINS,
  logsIn,
  poolPasswordReference,
  poolUserOf,
  secretReference,
  topologyOf,
  type ClusterNode,
  type EngineCredentials,
  type ExistingCluster,
  type PasswordLogin,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { toolPassword } from '../../engines/src/mysql/accounts.js';
import { replicaAccount } from '../../engines/src/mysql/layout.js';
import { clientUrl } from './client-url.js';
import { familyOf } from './family-of.js';
import { queryOnce } from './pooled-clients.js';
import { askerOf } from './servers/index.js';
import type { TestStack } from './test-stack.js';
import { readCluster } from './truth.js';

const REFUSED = /password authentication failed|Access denied for user .* \(using password|WRONGPASS/;

/** A login that a node has. */
export interface NodeLogin extends PasswordLogin {
  readonly node: ClusterNode;
}

export const internalLogins = async (stack: TestStack, name: string): Promise<NodeLogin[]> => {
  const cluster = await readCluster(stack, name);
  const stored = (login: 'superuser' | 'replication'): Promise<string> => stack.secrets.get(secretReference(cluster.id, login));
  const [superuser, replication] = [await stored('superuser'), await stored('replication')];
  const pool = cluster.pool && (await stack.secrets.get(poolPasswordReference(cluster.id)));
  const everywhere: PasswordLogin[] = [
    { ...LOGINS.superuser, password: superuser },
    ...(pool === undefined ? [] : [{ user: poolUserOf(pool), password: pool }]),
  ];
  if (logsIn(traitsOf(cluster.engine).memberChecks?.[cluster.mode])) {
    everywhere.push({ user: CHECK_ACCOUNT, password: await stack.secrets.get(checkPasswordReference(cluster.id)) });
  }
  return cluster.nodes.flatMap((node) => [...everywhere, ...replicationLogins(cluster, node, replication)].map((login) => ({ ...login, node })));
};

const replicationLogins = (cluster: ExistingCluster, node: ClusterNode, password: string): PasswordLogin[] => {
  const { user } = LOGINS.replication;
  const replicas = node.role === 'primary' ? cluster.nodes.filter((other) => other !== node).map(({ name }) => name) : [];
  const derived = toolPassword({ replication: { user, password } } as EngineCredentials);
  return {
    postgresql: [{ user, password }],
    mysql: [user, ...replicas.map(replicaAccount)].map((each) => ({ user: each, password: derived })),
    redis: (topologyOf(cluster).hasOnePrimary ? replicas.map((each) => `${user}:${each}`) : [user]).map((each) => ({ user: each, password })),
  }[familyOf(cluster.engine)];
};

/** The logins, as `user@node`, that get past authentication. Most then lack the right to ask anything. */
export const admitted = async ({ engine, nodes }: ExistingCluster, logins: readonly NodeLogin[]): Promise<string[]> => {
  const found: string[] = [];
  for (const { node, user, password } of logins.filter((login) => nodes.some(({ id }) => id === login.node.id))) {
    const logIn = async (): Promise<unknown> => {
      if (familyOf(engine) !== 'postgresql') return askerOf(engine).ask({ node, members: nodes, superuser: { user, password } });
      const client = new pg.Client({
        host: node.address,
        port: node.port,
        user,
        password,
        database: 'postgres',
        ssl: node.certificate && { rejectUnauthorized: false },
      });
      return client.connect().then(() => client.end());
    };
    if (!REFUSED.test(await logIn().then(() => '', String))) found.push(`${user}@${node.name}`);
  }
  return found;
};

/** Every server refuses the former logins and admits the present ones. On this computer, no node has a former password in a file. */
export const expectReplaced = async (stack: TestStack, name: string, former: readonly NodeLogin[]): Promise<void> => {
  const [cluster, present] = [await readCluster(stack, name), await internalLogins(stack, name)];
  expect(await admitted(cluster, former)).toEqual([]);
  expect(await admitted(cluster, present)).toHaveLength(present.length);
  if (cluster.provider !== 'local') return;
  const input = former.map(({ password }) => password).join('\n');
  const { stdout } = spawnSync('grep', ['-rlFsI', '-D', 'skip', '-f', '-', stack.configuration.machinesDirectory], { input, encoding: 'utf8' });
  // The pool keeps the line of its former role.
  expect(stdout.split('\n').filter((path) => path !== '' && basename(path) !== 'pool-users.txt')).toEqual([]);
};

/** Throws if a pooled client fails meanwhile. They log in again and again, and several at once, so that the pool needs new connections for its lookups. */
export const whilePoolLogsIn = async (stack: TestStack, name: string, work: () => Promise<unknown>): Promise<void> => {
  if ((await readCluster(stack, name)).pool === undefined) return void (await work());
  const [url, done] = [clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body, 'pooled'), new AbortController()];
  const errors: string[] = [];
  const client = async (): Promise<void> => {
    for (; !done.signal.aborted; await delay(100)) await queryOnce(url, 'select 1').catch((error: unknown) => errors.push(String(error)));
  };
  await Promise.all([client(), client(), client(), work().finally(() => done.abort())]);
  expect(errors).toEqual([]);
};
