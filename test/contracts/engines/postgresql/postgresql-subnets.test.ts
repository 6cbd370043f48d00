import { spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { LOGINS, type EngineCredentials, type EngineNode } from '@holdfast/domain';
import { findSoftware } from '@holdfast/infra/toolchain';
import { renderHba } from '../../../../engines/src/postgresql/configuration.js';
import { defaultClientNetworks } from '../../../../engines/src/postgresql/server.js';
import { installMissing } from '../../../support/debian-packages.js';
import { toolsDirectory } from '../../../support/event-store-server.js';

const [SERVER, CLIENT] = ['192.0.2.1', '198.51.100.1'];

/** Runs in namespaces of its own, which needs root. Connections to the server come from an address that is in none of its subnets. */
const SCRIPT = `
ip link set lo up
ip address add ${SERVER}/24 dev lo
ip route add local ${CLIENT} dev lo
ip route replace local ${SERVER} dev lo src ${CLIENT}
unprivileged() { setpriv --reuid=65534 --regid=65534 --clear-groups "$@"; }
echo right >password
unprivileged initdb --no-sync --auth=reject --username=app --pwfile=password data >&2
unprivileged pg_ctl start -D data -l log -o "-h ${SERVER} -k '' -c hba_file=$PWD/hba" >&2
for password in right wrong; do PGPASSWORD=$password psql -h ${SERVER} -Atc 'select inet_client_addr()' postgres app 2>&1 || true; done
unprivileged pg_ctl stop -D data -m immediate >&2
`;

const folder = mkdtempSync(join(tmpdir(), 'holdfast-subnets-'));
afterAll(() => rmSync(folder, { recursive: true }));

it('the access rules of a node admit a client from another subnet, with its password only', async () => {
  await installMissing({ ip: 'iproute2' });
  const { binDirectory } = await findSoftware('postgresql', '18', toolsDirectory());
  chmodSync(folder, 0o777);
  writeFileSync(join(folder, 'hba'), renderHba({ replication: LOGINS.replication } as EngineCredentials, defaultClientNetworks({ machine: { address: SERVER } } as EngineNode)));
  const env = { PATH: `${binDirectory}:/usr/sbin:/usr/bin:/sbin:/bin` };
  const { status, stdout, stderr } = spawnSync('unshare', ['--net', '--pid', '--kill-child', 'sh', '-ec', SCRIPT], { cwd: folder, env, encoding: 'utf8', timeout: 120_000, killSignal: 'SIGKILL' });
  if (status !== 0) throw new Error(stderr);
  expect(stdout.trim().split('\n')).toEqual([CLIENT, expect.stringContaining('password authentication failed')]);
}, 600_000);
