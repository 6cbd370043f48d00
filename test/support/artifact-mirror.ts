import { once } from 'node:events';
import { createReadStream, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { PinnedBuild } from '@holdfast/domain';
import { fetchWithMaven } from '@holdfast/infra/toolchain';
import { toolsDirectory } from './event-store-server.js';

export interface ArtifactMirror {
  /** For HOLDFAST_PACKAGE_MIRROR. */
  readonly url: string;
  /** What it serves, with a folder for each maker's host. */
  readonly folder: string;
  /** Maven Central's part of the folder. */
  readonly repository: string;
  readonly requests: string[];
  stop(): void;
}

/** Serves the files of these builds, which Maven fetches, at an address of this computer. */
export const startArtifactMirror = async (address: string, builds: readonly PinnedBuild[] = []): Promise<ArtifactMirror> => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-mirror-'));
  const repository = join(folder, 'maven');
  mkdirSync(repository, { recursive: true });
  for (const { pins } of builds) await fetchWithMaven(pins, repository, toolsDirectory(), () => undefined);
  const requests: string[] = [];
  const server = createServer(({ url = '' }, response) => {
    requests.push(url);
    const file = createReadStream(join(folder, join('/', decodeURIComponent(url))));
    file.once('error', () => response.writeHead(404).end()).pipe(response);
  });
  await once(server.listen(0, address), 'listening');
  const stop = (): void => {
    server.close().closeAllConnections();
    rmSync(folder, { recursive: true, force: true });
  };
  return { url: `http://${address}:${(server.address() as AddressInfo).port}`, folder, repository, requests, stop };
};
