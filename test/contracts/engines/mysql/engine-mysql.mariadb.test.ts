import { busyCopy } from './engine-mariadb.busy-copy.js';
import { mariadbDefaults } from './engine-mariadb.defaults.js';
import { mysqlHarness } from './engine-mysql.harness.js';
import { losses } from './engine-mysql.losses.js';
import { MARIADB_WORDS, mysqlSpecifics } from './engine-mysql.specifics.js';
import { standbys } from './engine-mysql.standby.js';
import { waitingCommits } from './engine-mysql.waiting-commits.js';
import { replicatedEngineContract } from '../engine.contract.js';
import { successors } from '../engine.contract-successors.js';
import type { EngineHarness } from '../engine.harness.js';
import { request } from '../../machines/machine.harness.js';
import { localHarness } from '../../machines/machine.local-harness.js';

/** Unpacked from Debian's packages where it is missing; 11.8 from those of Debian 13. */
const VERSION = process.env['HOLDFAST_TEST_MARIADB'] ?? '10.11';

const onLocalMachines = async (): Promise<EngineHarness> => {
  const local = await localHarness();
  return mysqlHarness('mariadb', VERSION, (name, port) => local.provider.create({ ...request([port], name) }), local.destroy);
};

replicatedEngineContract(`MariaDB ${VERSION}`, onLocalMachines);
mysqlSpecifics(`MariaDB ${VERSION}`, onLocalMachines, MARIADB_WORDS);
mariadbDefaults(`MariaDB ${VERSION}`, onLocalMachines);
busyCopy(`MariaDB ${VERSION}`, onLocalMachines);
successors(`MariaDB ${VERSION}`, onLocalMachines);
waitingCommits(`MariaDB ${VERSION}`, onLocalMachines);
losses('mariadb', onLocalMachines);
standbys('mariadb', onLocalMachines);
