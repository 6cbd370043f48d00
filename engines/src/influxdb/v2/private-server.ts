// Servers that listen only on the node's loopback, where bash is their client: one sets up a new data directory, another checks a backup.
import { readScript } from '@holdfast/infra/scripts';
import { WORKSPACE, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import { WrongNodeState } from '../../kit/node-errors.js';
import type { Edition } from '../edition.js';
import { LAYOUT, OPERATOR_TOKEN } from '../layout.js';
import { openSandbox, readSandbox } from '../sandbox.js';
import { programsOf } from '../server.js';
import type { Resource } from './api.js';
import { privateConfiguration } from './configuration.js';
import { newSecret, OWN_ORGANIZATION } from './users.js';

const SETUP = 'setup';
const SETUP_MS = 300_000;
const PAGE = 100;

const SEND = readScript(import.meta.url, 'send.sh');
const SET_UP = readScript(import.meta.url, 'set-up.sh');

const requestOf = (route: string, token: string, body?: object): string => {
  const text = body === undefined ? '' : JSON.stringify(body);
  const headers = [`Authorization: Token ${token}`, 'Content-Type: application/json', `Content-Length: ${Buffer.byteLength(text)}`];
  return [`${body === undefined ? 'GET' : 'POST'} /api/v2/${route} HTTP/1.0`, ...headers, '', text].join('\r\n');
};

export const initialize: Edition['initialize'] = async (node, { superuser }) => {
  const [{ machine }, token] = [node, newSecret()];
  if (await machine.fileExists(LAYOUT.data)) return;
  await Promise.all([machine.writeFile(`${SETUP}.toml`, privateConfiguration(SETUP)), machine.writeFile(`${SETUP}.token`, token, { mode: 0o600 })]);
  const stdin = requestOf('setup', token, { username: superuser.user, org: OWN_ORGANIZATION, bucket: OWN_ORGANIZATION, token });
  const argv = ['bash', '-c', SET_UP, 'bash', `${await programsOf(node)}/influxd`, SETUP, OPERATOR_TOKEN, LAYOUT.data] as const;
  await machine.run({ argv, stdin, timeoutMs: SETUP_MS });
};

const countOf = ({ id }: Resource): object => ({
  query: `from(bucketID: "${id}") |> range(start: 1677-09-22, stop: 2262-04-11) |> count() |> keep(columns: ["_value"]) |> sum()`,
  dialect: { header: false },
});

export const countInSandbox: Edition['countInSandbox'] = async (job) => {
  const { machine, name } = job.node;
  const config = `${machine.dataDirectory}/${WORKSPACE}/sandbox.toml`;
  await machine.writeFile(config, privateConfiguration(WORKSPACE_DATA));
  const listening = await openSandbox(job, ['env', `INFLUXD_CONFIG_PATH=${config}`, `${await programsOf(job.node)}/influxd`], 'msg=Listening');
  const token = await machine.readFile(`${WORKSPACE_DATA}/${OPERATOR_TOKEN}`);
  const ask = (route: string, body?: object): Promise<string> =>
    readSandbox(job, SEND, / port=(\d+)/.exec(listening)?.[1] ?? '', requestOf(route, token, body));
  for (let [offset, values] = [0, 0]; ; offset += PAGE) {
    const { buckets } = JSON.parse(await ask(`buckets?limit=${PAGE}&offset=${offset}`)) as { buckets: Resource[] };
    for (const bucket of buckets) {
      const table = (await ask(`query?orgID=${bucket.orgID}`, countOf(bucket))).trim();
      const count = table === '' ? '0' : /^,_result,0,(\d+)$/.exec(table)?.[1];
      if (count === undefined) throw new WrongNodeState(name, `the sandbox could not read the bucket ${bucket.name}: ${table.slice(0, 300)}`);
      values += Number(count);
    }
    if (buckets.length < PAGE) return values;
  }
};
