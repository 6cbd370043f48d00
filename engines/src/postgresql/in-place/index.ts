import { allTold, type InPlaceUpgrader } from '@holdfast/domain';
import { newNode, oldNode, timed } from '../../kit/in-place.js';
import { removeShipper } from '../archiving.js';
import type { Editions } from '../editions.js';
import { warnOfLoadedFunctions } from '../loaded-functions.js';
import type { Server } from '../server.js';
import { leaveColumnVersions } from './column-versions.js';
import { finish } from './finish.js';
import { noteIndexes } from './indexes.js';
import { findRisks, refuseObstacles } from './obstacles.js';
import { checkWhileServing, convert, exchangeDirectories } from './pg-upgrade.js';
import { installVersion, setUp } from './set-up.js';
import { removeUpgradeFiles } from './work-folder.js';

/** Upgrades a primary with pg_upgrade in link mode. Its replicas need a new copy. */
export const postgresqlInPlace = (server: Server, editions: Editions | undefined): InPlaceUpgrader => ({
  prepare: async (job) => {
    await removeUpgradeFiles(server, job.node);
    await installVersion(server, newNode(job));
    await editions?.match(newNode(job), oldNode(job));
    if (editions !== undefined && (await server.isRunning(job.node))) await editions.requireUpgradable(newNode(job), job.credentials);
  },
  check: async (job) => {
    await removeUpgradeFiles(server, job.node);
    await refuseObstacles(server, job);
    await setUp(server, job);
    await leaveColumnVersions(server, job);
    const work = await timed('pg_upgrade’s check and a dump of the schema', () => checkWhileServing(job));
    const functions = await warnOfLoadedFunctions(job.node, job.credentials.superuser, 'definitions');
    const notices = [functions === undefined ? {} : { notice: functions }, await noteIndexes(job)];
    const risks = await findRisks(server, job, (notice) => notices.push({ notice }));
    return { ...work, ...allTold(...notices), risks };
  },
  convert: (job) => convert(server, job),
  abandon: ({ node }) => removeUpgradeFiles(server, node),
  commit: async (job) => {
    await removeShipper(job.node);
    await exchangeDirectories(job);
    await server.writeConfiguration(newNode(job), job.credentials);
  },
  finish: (job) => finish(server, job),
});
