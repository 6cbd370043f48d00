// MinIO with TLS, which pgBackRest requires, and a proxy that makes it seem far away.
import { execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import type { Machine } from '@holdfast/domain';
import { findProgram } from '@holdfast/infra/toolchain';
import { toolsDirectory } from '../contracts/machines/machine.local-harness.js';
import { freePort } from '../support/free-ports.js';
import { holdsSoon } from '../support/holds-soon.js';
import { BUCKET, startS3 } from '../support/s3-server.js';
import { using } from './benchmark.js';

/** For each direction of a connection, like a TCP window. */
const IN_FLIGHT_BYTES_MAX = 6 * 2 ** 20;

export interface TlsBucket {
  readonly port: number;
  readonly login: { readonly accessKeyId: string; readonly secretAccessKey: string };
  /** The same machine, with an rclone that trusts the server's certificate. */
  readonly trusting: (machine: Machine) => Machine;
}

export const withTlsBucket = async <T>(work: (bucket: TlsBucket) => Promise<T>): Promise<T> => {
  // Installs MinIO.
  await (await startS3()).stop();
  const make = async (): Promise<string> => mkdtempSync(join(tmpdir(), 'holdfast-s3-'));
  return using(
    make,
    async (folder) => rmSync(folder, { recursive: true, force: true }),
    (folder) => serve(folder, work),
  );
};

const serve = async <T>(folder: string, work: (bucket: TlsBucket) => Promise<T>): Promise<T> => {
  const [port, certificate] = [await freePort(), join(folder, 'public.crt')];
  const login = { accessKeyId: 'holdfast', secretAccessKey: randomUUID() };
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=minio -addext subjectAltName=IP:127.0.0.1';
  execFileSync('openssl', [...request.split(' '), '-keyout', 'private.key', '-out', certificate], { cwd: folder, stdio: 'pipe' });
  chmodSync(folder, 0o755);
  setDefaultCACertificates([...getCACertificates(), readFileSync(certificate, 'utf8')]);
  const start = async (): Promise<() => Promise<unknown>> => {
    const env = { HOME: folder, MINIO_ROOT_USER: login.accessKeyId, MINIO_ROOT_PASSWORD: login.secretAccessKey, MINIO_BROWSER: 'off', MINIO_UPDATE: 'off' };
    const options = ['server', '--quiet', '--certs-dir', folder, '--address', `127.0.0.1:${port}`, join(folder, '.data')];
    const child = spawn(findProgram('minio') ?? join(toolsDirectory, 'minio', 'minio'), options, { env, stdio: 'ignore' });
    const ended = once(child, 'exit');
    return () => (child.kill('SIGKILL'), ended);
  };
  const trusting = (machine: Machine): Machine => {
    const ensureSoftware: Machine['ensureSoftware'] = async (software, ...rest) => {
      const found = await machine.ensureSoftware(software, ...rest);
      if (software !== 'rclone') return found;
      writeFileSync(join(folder, 'rclone'), `#!/bin/sh\nexec '${found.binDirectory}/rclone' --ca-cert '${certificate}' "$@"\n`, { mode: 0o755 });
      return { ...found, binDirectory: folder };
    };
    return Object.assign(Object.create(machine) as Machine, { ensureSoftware });
  };
  return using(
    start,
    (stop) => stop(),
    async () => {
      const client = new S3Client({ endpoint: `https://127.0.0.1:${port}`, region: 'us-east-1', forcePathStyle: true, credentials: { ...login } });
      await holdsSoon(async () => void (await client.send(new CreateBucketCommand({ Bucket: BUCKET }))), 60_000).finally(() => client.destroy());
      return work({ port, login, trusting });
    },
  );
};

/** Gives `work` a port on loopback that leads to `port`. Each round trip takes that much longer, also TCP's own handshake. */
export const withDelay = <T>(port: number, roundTripMs: number, work: (port: number) => Promise<T>): Promise<T> => {
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true, allowHalfOpen: true }, (client) => {
    const upstream = connect({ host: '127.0.0.1', port, noDelay: true, allowHalfOpen: true });
    for (const socket of [client, upstream]) sockets.add(socket.once('close', () => sockets.delete(socket)));
    forward(client, upstream, roundTripMs / 2, performance.now() + roundTripMs);
    forward(upstream, client, roundTripMs / 2, 0);
  });
  const close = async (): Promise<void> => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  return using(
    () => once(server.listen(0, '127.0.0.1'), 'listening'),
    close,
    () => work((server.address() as AddressInfo).port),
  );
};

const forward = (from: Socket, to: Socket, delayMs: number, notBeforeMs: number): void => {
  let [queue, bytes] = [Promise.resolve(), 0];
  const later = (deliver: () => unknown): void => {
    const dueMs = Math.max(performance.now(), notBeforeMs) + delayMs;
    queue = queue.then(async () => {
      const leftMs = dueMs - performance.now();
      if (leftMs > 0) await delay(leftMs);
      deliver();
    });
  };
  const release = (length: number): void => {
    if ((bytes -= length) <= IN_FLIGHT_BYTES_MAX) from.resume();
  };
  from.on('data', (piece: Buffer) => {
    if ((bytes += piece.length) > IN_FLIGHT_BYTES_MAX) from.pause();
    later(() => to.write(piece, () => release(piece.length)));
  });
  from.on('end', () => later(() => to.end()));
  from.on('error', () => later(() => to.destroy()));
};
