// A second server on a node, which listens on loopback and belongs to no cluster.
import { randomBytes } from 'node:crypto';
import type { BackupJob } from '@holdfast/domain';
import { clusterOf } from '../../kit/backup-cluster.js';
import { hostAndPort } from '../../kit/spec/values.js';
import { NoRoomForBackup, runFor, sandboxLog, startSandbox, WORKSPACE } from '../../kit/backup-workspace.js';
import { ANSWER_BYTES_MAX } from '../../kit/http.js';
import { LOG_TAIL_LINES, ServerDidNotStart, unlessSilent } from '../../kit/node-errors.js';
import { NodeOutput } from '../../kit/node-output.js';
import { once } from '../../kit/resumable.js';
import { apiOver, type Api } from '../api.js';
import { ensureAdminCertificate } from '../certificates.js';
import { commonSettings, renderSettings, type Settings } from '../configuration.js';
import { LAYOUT } from '../layout.js';
import { prepareFolder } from '../server.js';
import { DAMAGE } from './load.js';
import { pollUntil } from './staging.js';

const CALL_TIMEOUT_MS = 10 * 60_000;
const ADDRESS_FILE = `${WORKSPACE}/${LAYOUT.logs}/http.ports`;

const SETTINGS: Settings = {
  'cluster.name': 'holdfast-sandbox',
  'node.name': 'sandbox',
  'discovery.type': 'single-node',
  'network.host': '127.0.0.1',
  'http.port': 0,
  'transport.port': 0,
  'node.portsfile': true,
  // Holdfast watches the disk.
  'cluster.routing.allocation.disk.threshold_enabled': false,
  'indices.breaker.total.use_real_memory': false,
  'plugins.security.allow_default_init_securityindex': true,
};

/** The sandbox's own copy, since the node's CA may be replaced while it runs. */
const AUTHORITY = `${WORKSPACE}/${LAYOUT.authority}`;

/** Calls go through curl on the node, with the admin certificate. */
export const apiAt = ({ node, signal }: BackupJob, address: string): Api =>
  apiOver(node, async ({ method = 'GET', path, body }) => {
    const { machine, name, port } = node;
    const response = new NodeOutput(name, 'a response of the sandbox', ANSWER_BYTES_MAX);
    const connection = ['--noproxy', '*', '--cacert', AUTHORITY, '--cert', LAYOUT.adminIdentity, '--connect-to', `::${address}`];
    const content = body === undefined ? [] : ['-H', 'Content-Type: application/json', '--data-binary', '@-'];
    const { exitCode, stderr } = await machine.exec({
      argv: ['curl', '-qsSg', ...connection, ...content, '-X', method, '-w', '%{http_code}', `https://${hostAndPort(machine.addresses.bind, port)}${path}`],
      ...(body !== undefined && { stdin: JSON.stringify(body) }),
      onOutput: ({ stream, text }) => (stream === 'stdout' ? response.add(text) : undefined),
      timeoutMs: CALL_TIMEOUT_MS,
      signal,
    });
    const output = response.bytes().toString();
    if (exitCode === 0) return { status: Number(output.slice(-3)), text: output.slice(0, -3) };
    const log = await sandboxLog(node);
    if (log.includes('OutOfMemoryError')) throw new NoRoomForBackup(name, 'the sandbox ran out of memory. Restore the backup to a new cluster to check it.');
    throw new ServerDidNotStart(name, `the sandbox does not answer: ${stderr.trim()}`, log.split('\n').slice(-LOG_TAIL_LINES));
  });

export const openSandbox = async (job: BackupJob, heapMib: number): Promise<Api> => {
  const { node } = job;
  const { machine } = node;
  const root = `${machine.dataDirectory}/${WORKSPACE}`;
  const argv = await once('sandbox', async () => {
    const command = await prepareFolder(node, root, heapMib, { user: job.credentials.superuser.user, password: randomBytes(24).toString('hex') });
    const settings = { ...commonSettings(root, await ensureAdminCertificate(node, clusterOf(job).peers)), ...SETTINGS };
    await runFor(job, ['cp', '-R', '-p', LAYOUT.tls, `${root}/${LAYOUT.config}/`]);
    await machine.writeFile(`${root}/${LAYOUT.settings}`, renderSettings(settings), { mode: 0o600 });
    return command;
  });
  await startSandbox(job, argv, DAMAGE, () => machine.fileExists(ADDRESS_FILE));
  const api = apiAt(job, (await machine.readFile(ADDRESS_FILE)).trim());
  await pollUntil(job, async () => (await api('GET', '/_plugins/_security/health').catch(unlessSilent)) !== undefined);
  return api;
};
