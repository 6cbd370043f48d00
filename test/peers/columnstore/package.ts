// Stands in for the vendor's mariadb-plugin-columnstore: the build that HOLDFAST_COLUMNSTORE names, with the vendor's maintainer scripts in DEBIAN/.
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import type { FilledPackage } from '../../support/apt-repository.js';

const BOOST = ['atomic', 'chrono', 'date-time', 'filesystem', 'regex', 'system', 'thread'].map((name) => `libboost-${name}1.74.0`);

export const PLUGIN_PACKAGE: FilledPackage = {
  version: '1:10.11.18-6.4.12+maria~deb12',
  depends: ['mariadb-server', 'binutils', 'libjemalloc2', 'libmariadb3', 'libsnappy1v5', 'libxml2', 'libcurl4', ...BOOST].join(', '),
  // The plugin loads only into its own version of MariaDB, and Debian may have a newer one by now.
  replaces: 'mariadb-server, mariadb-server-core, mariadb-client, mariadb-client-core, mariadb-backup, libmariadb3',
  fill: (root) => cpSync(join(process.env['HOLDFAST_COLUMNSTORE'] ?? '', '../..'), root, { recursive: true, verbatimSymlinks: true }),
};
