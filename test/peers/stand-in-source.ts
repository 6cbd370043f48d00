// Stands in for ClickHouse's apt source, which tests never contact. Its package holds the stand-in around the makers' library.
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { AptPublisher, writeWithFolder } from '../support/apt-repository.js';
import { installMissing } from '../support/debian-packages.js';
import { installStandIn } from './clickhouse/stand-in.js';

/** Adds the source to a mirror's folder if the engine needs it, and returns the settings that make Holdfast trust it. */
export const publishStandIn = async (engine: string, mirror: string): Promise<Record<string, string>> => {
  if (engine !== 'clickhouse') return {};
  await installMissing({ gpg: 'gpg', 'gpg-agent': 'gpg-agent' });
  const programs = await installStandIn();
  const fill = (root: string): void => {
    cpSync(programs, join(root, 'usr/lib/clickhouse/bin'), { recursive: true });
    cpSync(join(programs, '../library'), join(root, 'usr/lib/clickhouse/library'), { recursive: true });
    mkdirSync(join(root, 'usr/bin'), { recursive: true });
    symlinkSync('/usr/lib/clickhouse/bin/clickhouse', join(root, 'usr/bin/clickhouse'));
  };
  const publisher = new AptPublisher();
  try {
    const key = publisher.newKey('mirror');
    writeWithFolder(join(mirror, 'key.asc'), publisher.publicKeys(key));
    publisher.publish(join(mirror, 'packages.clickhouse.com/deb'), 'lts', key, { 'clickhouse-common-static': { version: '26.7.2', depends: 'python3', fill } });
    return { HOLDFAST_PACKAGE_MIRROR_KEY: key };
  } finally {
    publisher.close();
  }
};
