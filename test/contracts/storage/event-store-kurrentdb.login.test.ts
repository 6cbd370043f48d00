// The certificates and the URL of deploy/compose.kurrentdb-login.yml, against the stand-in of KurrentDB.
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jsonEvent } from '@eventstore/db-client';
import { expect, it } from '@jest/globals';
import { Connection } from '../../../infra/src/event-store-kurrentdb/connection.js';
import { KurrentDbCluster } from '../../support/kurrentdb-server.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';

const TIMEOUT_MS = 20_000;

it('signs in at an IP address with the password, and not without it', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-kurrentdb-'));
  execFileSync('sh', [join(REPOSITORY_ROOT, 'deploy/kurrentdb-certificates.sh')], { cwd: folder });
  const tls = join(folder, 'tls');
  const [key = '', certificate = ''] = ['key', 'crt'].map((ending) => readFileSync(join(tls, `kurrentdb.${ending}`), 'utf8'));
  const cluster = await KurrentDbCluster.start({ secure: { key, certificate, login: 'admin:right' } });
  try {
    const [, url = '', address = ''] = /URL: (.*@([\d.]+):.*)/.exec(readFileSync(join(REPOSITORY_ROOT, 'deploy/compose.kurrentdb-login.yml'), 'utf8')) ?? [];
    const onLoopback = url.replace(`${address}:2113`, `127.0.0.1:${new URL(cluster.url).port}`).replace('/run/secrets', tls);
    const appendWith = async (password: string): Promise<unknown> => {
      const connection = new Connection(onLoopback.replace(/\$\{.*\}/, password), TIMEOUT_MS);
      return connection
        .call((client, options) => client.appendToStream('any', jsonEvent({ type: 'Noted', data: {} }), options))
        .finally(() => connection.close());
    };
    expect(await appendWith('right')).toMatchObject({ success: true });
    await expect(appendWith('wrong')).rejects.toThrow('refuses the user');
    expect(new X509Certificate(certificate).checkIP(address)).toBe(address);
    expect([statSync(tls).mode & 0o777, readdirSync(tls)]).toEqual([0o700, ['kurrentdb-ca.crt', 'kurrentdb.crt', 'kurrentdb.key']]);
  } finally {
    await cluster.stop();
    rmSync(folder, { recursive: true });
  }
}, 120_000);
