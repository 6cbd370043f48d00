import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { S3Client } from '@aws-sdk/client-s3';
import { condaProgram } from './conda-programs.js';
import { freePorts } from './free-ports.js';
import { holdsSoon } from './holds-soon.js';
import { BUCKET, type S3Server } from './s3-server.js';

const REGION = 'garage';

/** Garage on loopback, with an empty bucket. It has neither versions nor object lock, and without `trace_sink` it sends no telemetry. */
export const startGarage = async (): Promise<S3Server> => {
  const program = await condaProgram('garage', 'garage=2.2');
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-garage-'));
  const [rpc, s3] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const hex = (bytes: number): string => randomBytes(bytes).toString('hex');
  const folders = { metadata_dir: join(directory, 'meta'), data_dir: join(directory, 'data') };
  const settings = { ...folders, db_engine: 'sqlite', replication_factor: 1, rpc_bind_addr: rpc, rpc_public_addr: rpc, rpc_secret: hex(32) };
  const all = Object.entries({ ...settings, 's3_api.s3_region': REGION, 's3_api.api_bind_addr': s3 });
  const env = { GARAGE_CONFIG_FILE: join(directory, 'garage.toml') };
  writeFileSync(env.GARAGE_CONFIG_FILE, all.map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`).join(''));
  const garage = async (...args: string[]): Promise<string> => (await promisify(execFile)(program, args, { env })).stdout;
  const endpoint = `http://${s3}`;
  const start = async (): Promise<() => Promise<unknown>> => {
    const child = spawn(program, ['server'], { env, stdio: 'ignore' });
    const ended = once(child, 'exit');
    await holdsSoon(async () => void (await Promise.all([garage('status'), fetch(endpoint, { method: 'HEAD' })])), 60_000);
    return () => {
      child.kill('SIGKILL');
      return ended;
    };
  };
  let kill = await start();
  const login = { accessKeyId: `GK${hex(12)}`, secretAccessKey: hex(32) };
  await garage('layout', 'assign', '--zone', 'here', '--capacity', '10G', (await garage('node', 'id', '--quiet')).slice(0, 16));
  await garage('layout', 'apply', '--version', '1');
  await garage('key', 'import', '--yes', login.accessKeyId, login.secretAccessKey);
  await garage('bucket', 'create', BUCKET);
  await garage('bucket', 'allow', '--read', '--write', BUCKET, '--key', login.accessKeyId);
  const client = new S3Client({ endpoint, region: REGION, forcePathStyle: true, credentials: { ...login }, responseChecksumValidation: 'WHEN_REQUIRED' });
  return {
    location: { kind: 's3', url: `s3://${BUCKET}/holdfast`, endpoint, region: REGION },
    login,
    client,
    whileAway: async (work) => {
      await kill();
      await work().finally(async () => void (kill = await start()));
    },
    stop: async () => {
      client.destroy();
      await kill();
      rmSync(directory, { recursive: true, force: true });
    },
  };
};
