import { mysqlHarness } from './engine-mysql.harness.js';
import { losses } from './engine-mysql.losses.js';
import { MYSQL_WORDS, mysqlSpecifics } from './engine-mysql.specifics.js';
import { standbys } from './engine-mysql.standby.js';
import { waitingCommits } from './engine-mysql.waiting-commits.js';
import { replicatedEngineContract } from '../engine.contract.js';
import { successors } from '../engine.contract-successors.js';
import type { EngineHarness } from '../engine.harness.js';
import { request } from '../../machines/machine.harness.js';
import { localHarness } from '../../machines/machine.local-harness.js';

/** 9.7 is unpacked from Debian's unstable suite where it is missing; 8.4 and 8.0 come from conda-forge. */
const VERSION = process.env['HOLDFAST_TEST_MYSQL'] ?? '9.7';

const onLocalMachines = async (): Promise<EngineHarness> => {
  const local = await localHarness();
  return mysqlHarness('mysql', VERSION, (name, port) => local.provider.create({ ...request([port], name) }), local.destroy);
};

replicatedEngineContract(`MySQL ${VERSION}`, onLocalMachines);
mysqlSpecifics(`MySQL ${VERSION}`, onLocalMachines, MYSQL_WORDS);
successors(`MySQL ${VERSION}`, onLocalMachines);
waitingCommits(`MySQL ${VERSION}`, onLocalMachines);
losses('mysql', onLocalMachines);
standbys('mysql', onLocalMachines);
