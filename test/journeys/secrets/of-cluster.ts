// The secrets of a PostgreSQL cluster over SSH.
import { createHmac } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { ListBucketsCommand } from '@aws-sdk/client-s3';
import { expect } from '@jest/globals';
import { backupKeyReference, BACKUPS_FOLD, backupsStream, grantorIdsOf, SHOWN_LOGINS } from '@holdfast/domain';
import { downloadBackup } from '../../support/backups.js';
import { clientUrl } from '../../support/client-url.js';
import { admitted, internalLogins } from '../../support/internal-passwords.js';
import { queryOnce } from '../../support/pooled-clients.js';
import { backUp } from '../chapters/backups.js';
import { PASSWORDS } from '../chapters/passwords.js';
import { replaceLogin, SETTINGS } from '../chapters/settings.js';
import type { Life } from '../life.js';
import { NAME, PATIENCE_MS } from '../operator.js';
import type { Replacement } from './replacement.js';

const LEASE_PORT = 4747;

/** The chapters that the replacements run. */
export const INCLUDED = ['credentials', 'ca', 'keys', 'passwords'] as const;
const runChapter = (life: Life, name: (typeof INCLUDED)[number]): Promise<void> =>
  [...SETTINGS, PASSWORDS]
    .flat()
    .find((each) => each.name === name)!
    .run(life);

export const OF_CLUSTER: readonly Replacement[] = [
  {
    names: /^cluster\/(superuser|replication|pool|check)$/,
    replace: async (life) => {
      const former = await internalLogins(life.stack, NAME);
      await runChapter(life, 'passwords');
      return async () => expect(await admitted(await life.cluster(), former)).toEqual([]);
    },
  },
  {
    replace: async (life) => {
      const cluster = await life.cluster();
      const grantors = cluster.nodes.filter(({ id }) => grantorIdsOf(cluster).includes(id)).map(({ address }) => address!);
      const read = (address: string): Promise<string> => life.site.containers!.inside(address, 'cat', '/var/lib/holdfast/lease/secret');
      const former = await Promise.all(grantors.map(read));
      await runChapter(life, 'keys');
      return async () => {
        expect(grantors).not.toEqual([]);
        for (const [index, address] of grantors.entries()) expect(await firstAnswered(address, [former[index], await read(address)])).toBe(1);
      };
    },
  },
  {
    names: /^cluster\/authority$/,
    replace: async (life) => {
      const { authority } = await life.operator.get('/credentials');
      await runChapter(life, 'ca');
      return async () => {
        const trustingFormer = { ...(await life.operator.get('/credentials')), authority };
        for (const address of ['readWrite', 'readOnly', 'pooled'] as const) {
          await expect(queryOnce(clientUrl(trustingFormer, address), 'select 1')).rejects.toThrow('certificate');
        }
      };
    },
  },
  {
    names: /^cluster\/(application$|administrator$|cdc$|rotation\/|users\/)/,
    replace: async (life) => {
      const { operator } = life;
      const paths = [...SHOWN_LOGINS.map((login) => `/credentials?login=${login}`), '/users/password?user=clerk'];
      const shown = await Promise.all(paths.map((path) => operator.get(path)));
      await runChapter(life, 'credentials');
      for (const login of ['administrator', 'cdc']) for (const kind of ['rotate-credentials', 'retire-credentials']) await operator.run(kind, { login });
      const reset = await operator.run('reset-user-password', { user: 'clerk' });
      await life.compare(reset, [/admin_alt|holdfast_cdc_alt|^login\/(administrator|clerk)$/, /password/]);
      for (const label of ['administrator', 'clerk']) await replaceLogin(life, label);
      return async () => {
        const cluster = await life.cluster();
        const former = cluster.nodes.flatMap((node) => shown.map(({ user, password }) => ({ node, user, password })));
        expect(await admitted(cluster, former)).toEqual([]);
        const { authority } = await operator.get('/credentials');
        await expect(queryOnce(clientUrl({ ...shown[0], authority }, 'pooled'), 'select 1')).rejects.toThrow(/authentication failed|no such user/);
      };
    },
  },
  {
    names: /^backup\/login\//,
    replace: async ({ operator, site }) => {
      await operator.send('PUT', '/backup-repository', { ...site.repository, login: await site.s3!.replaceLogin() });
      return () => expect(site.s3!.client.send(new ListBucketsCommand())).rejects.toThrow('signature');
    },
  },
  {
    names: /^backup\/(rotated-key\/|manifest$)/,
    replace: async (life) => {
      const [{ stack }, { id }] = [life, await life.cluster()];
      const read = async (): Promise<string> =>
        stack.secrets.get(backupKeyReference(id, (await stack.store.readState(backupsStream(id), BACKUPS_FOLD))?.state.keyId));
      const former = await read();
      await life.operator.run('rotate-backup-key');
      const backup = await backUp(life);
      return async () => {
        await downloadBackup(stack, NAME, backup, [await read()]);
        await expect(downloadBackup(stack, NAME, backup, [former])).rejects.toThrow('no identity matched');
      };
    },
  },
];

/** Sends a lease server one request for each `KEY SECRET`, and returns the index of the first that it answers. None asks for a lease. */
const firstAnswered = async (address: string, lines: readonly string[]): Promise<number> => {
  const socket = createSocket('udp4');
  try {
    const answer = once(socket, 'message', { signal: AbortSignal.timeout(PATIENCE_MS) });
    for (const [index, line] of lines.entries()) {
      const [key, secret] = line.trim().split(' ');
      const request = `try ${key} ${index} nothing`;
      socket.send(`${request} ${createHmac('sha256', secret).update(request).digest('hex').slice(0, 32)}`, LEASE_PORT, address);
    }
    return Number(String((await answer)[0]).split(' ')[1]);
  } finally {
    socket.close();
  }
};
