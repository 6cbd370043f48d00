// Stands in for vendors' apt sources, which tests never contact.
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { AptPublisher, writeWithFolder, type FilledPackage } from '../support/apt-repository.js';
import { installMissing } from '../support/debian-packages.js';
import { installStandIn } from './clickhouse/stand-in.js';
import { PLUGIN_PACKAGE } from './columnstore/package.js';

interface Source {
  readonly path: string;
  readonly suite: string;
  readonly packages: Readonly<Record<string, FilledPackage>>;
}

/** Its package holds the stand-in around the makers' library. */
const ofClickHouse = async (): Promise<Source> => {
  const programs = await installStandIn();
  const fill = (root: string): void => {
    cpSync(programs, join(root, 'usr/lib/clickhouse/bin'), { recursive: true });
    cpSync(join(programs, '../library'), join(root, 'usr/lib/clickhouse/library'), { recursive: true });
    mkdirSync(join(root, 'usr/bin'), { recursive: true });
    symlinkSync('/usr/lib/clickhouse/bin/clickhouse', join(root, 'usr/bin/clickhouse'));
  };
  return { path: 'packages.clickhouse.com/deb', suite: 'lts', packages: { 'clickhouse-common-static': { version: '26.7.2', depends: 'python3', fill } } };
};

const SOURCES: Readonly<Record<string, () => Source | Promise<Source>>> = {
  clickhouse: ofClickHouse,
  columnstore: () => ({ path: 'deb.mariadb.org/10.11/debian', suite: 'bookworm', packages: { 'mariadb-plugin-columnstore': PLUGIN_PACKAGE } }),
};

/** Adds the source to a mirror's folder if the engine needs it, and returns the settings that make Holdfast trust it. */
export const publishStandIn = async (engine: string, mirror: string): Promise<Record<string, string>> => {
  const source = await SOURCES[engine]?.();
  if (source === undefined) return {};
  await installMissing({ gpg: 'gpg', 'gpg-agent': 'gpg-agent' });
  const publisher = new AptPublisher();
  try {
    const key = publisher.newKey('mirror');
    writeWithFolder(join(mirror, 'key.asc'), publisher.publicKeys(key));
    publisher.publish(join(mirror, source.path), source.suite, key, source.packages);
    return { HOLDFAST_PACKAGE_MIRROR_KEY: key };
  } finally {
    publisher.close();
  }
};
