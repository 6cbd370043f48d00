// The commands of main.ts, apart from `follow`.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { InstallationKey } from '@holdfast/domain';
import { admitMembers, MEMBER, MEMBER_PORTS, MemberFailure, memberStatuses, moveLeader, ownStore, readMemberFile } from '@holdfast/infra/member';
import type { TemporalClient } from '@holdfast/infra/temporal';
import { REPOSITORY } from '../context.js';
import type { KeyWork } from '../secrets/key-changes.js';
import { runAlone } from '../stack/processes.js';
import { stackPlaces, withStorage, type StackPlaces } from '../stack/stack-places.js';
import { memberEnvironment } from './environment.js';
import { uiLoginOf } from './gateway-settings.js';
import { runsTemporal } from './temporal-settings.js';

const ALONE_MS = 600_000;
const PATIENCE_MS = 60_000;
const HISTORY_DAYS = 30;

/** By usage. Each returns what is printed as JSON. */
export const COMMANDS: Readonly<Record<string, (...args: string[]) => Promise<object>>> = {
  'check WATCHDOG': async (watchdog) => (await import('./check.js')).checkServer(watchdog).then(() => ({})),
  install: async () => {
    const { installMember } = await import('./install.js');
    return { changes: await runAlone('this member', ALONE_MS, () => installMember(readMemberFile(), { node: process.execPath, repository: REPOSITORY })) };
  },
  remove: async () => runAlone('this member', ALONE_MS, (await import('./install.js')).removeMember).then(() => ({})),
  status: () => memberStatuses(readMemberFile()),
  'move NAME': (name) => moveLeader(readMemberFile(), name).then(() => ({ leader: name })),
  admit: async () => {
    const { readUntil } = await import('@holdfast/infra/waiting');
    const attempt = async (): Promise<PromiseSettledResult<void>> => (await Promise.allSettled([admitMembers(readMemberFile())]))[0];
    const result = await readUntil(attempt, ({ status }) => status === 'fulfilled', { timeoutMs: PATIENCE_MS, intervalMs: 1_000 });
    if (result.status === 'rejected') throw result.reason;
    return {};
  },
  token: async () => {
    const places = await activePlaces();
    return { token: await (await import('../system/up.js')).ensureAdminToken(places), file: places.configuration.tokenFile };
  },
  // The parts of `secrets rotate` and `secrets retire`: see ../spread/keys.ts.
  'add-key KEY': (key) => withKeys((work) => work.add(key as InstallationKey)),
  'use-key KEY ID WAIT_MS REASON': (key, keyId, waitMs, reason) =>
    withKeys((work) => work.rotate(key as InstallationKey, { waitMs: Number(waitMs), reason, keyId })),
  'retire-keys WAIT_MS REASON': (waitMs, reason) => withKeys((work) => work.retire({ waitMs: Number(waitMs), reason })),
  'history WORKFLOW_ID': (id) => withTemporal((client) => client.workflow.getHandle(id).fetchHistory()),
  ui: async () => {
    const member = readMemberFile();
    if (!runsTemporal(member)) throw new MemberFailure('TEMPORAL_ADDRESS names your own Temporal. Use its web UI.');
    return { url: memberEnvironment(member)['HOLDFAST_TEMPORAL_UI_URL'], ...uiLoginOf(member) };
  },
  namespace: () =>
    withTemporal(({ workflowService, options: { namespace } }) =>
      // The encoder takes a number where the types ask for a Long.
      workflowService.registerNamespace({ namespace, workflowExecutionRetentionPeriod: { seconds: (HISTORY_DAYS * 86_400) as never } }),
    ),
};

/** Runs Holdfast's command line as the member's account, against this member's gateway. Returns its exit code. */
export const runCli = (args: readonly string[]): number => {
  const own = { HOLDFAST_API_URL: `https://127.0.0.1:${MEMBER_PORTS.gateway}`, NODE_EXTRA_CA_CERTS: MEMBER.authority };
  const env = { ...process.env, ...memberEnvironment(readMemberFile()), ...own };
  becomeAccount();
  const { status, error } = spawnSync(process.execPath, [...process.execArgv, join(REPOSITORY, 'services/cli/dist/main.js'), ...args], {
    env,
    stdio: 'inherit',
  });
  if (error !== undefined) throw error;
  return status ?? 1;
};

const becomeAccount = (): void => {
  if (process.getuid?.() !== 0) return;
  process.setgroups?.([]);
  process.setgid?.(MEMBER.account);
  process.setuid?.(MEMBER.account);
};

const activePlaces = async (): Promise<StackPlaces> => {
  const member = readMemberFile();
  if ((await ownStore(member)) !== 'leader') throw new MemberFailure(`${member.name} is not the active member. To find that: ${MEMBER.programs}/member status`);
  becomeAccount();
  return stackPlaces(memberEnvironment(member), REPOSITORY);
};

const withKeys = async <T>(work: (keys: KeyWork) => Promise<T>): Promise<T> => {
  const { KeyWork } = await import('../secrets/key-changes.js');
  const places = await activePlaces();
  return withStorage(places, (storage) => work(new KeyWork(places.configuration, storage)));
};

const withTemporal = async <T>(work: (client: TemporalClient) => Promise<T>): Promise<T> => {
  const { configuration } = await activePlaces();
  const client = (await import('@holdfast/infra/temporal')).connectTemporal({ ...configuration.temporal, dataConverter: {} });
  return client.withDeadline(Date.now() + PATIENCE_MS, () => work(client)).finally(() => client.connection.close());
};
