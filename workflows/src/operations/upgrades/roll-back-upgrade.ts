import { nextUpgradeStep, servingSideOf } from '@holdfast/domain';
import { operation, type InputOf } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { refuseWhileInspected } from '../clusters/stop-cluster.js';
import { refuseSingleCopy, SINGLE_COPY_FIELD, wayBackOption } from '../shared/copies/borrowing.js';
import { forBackupState, noUpgrade, refreshStandby, refuseUnlessFollowing, withBackupState, type BackupState } from '../shared/copies/upgrade-switch.js';
import { switchSets } from './upgrade-cluster.live.js';

/** The switch of a live upgrade, in the other direction. The new nodes follow again, so upgrade-cluster needs no new copy. */
export const rollBackUpgrade = operation<typeof SINGLE_COPY_FIELD, InputOf<typeof SINGLE_COPY_FIELD> & BackupState>({
  name: 'roll-back-upgrade',
  summary: 'Switches back to the old version of an unfinished upgrade, with all writes made since.',
  route: 'POST /v1/clusters/{cluster}/upgrade/roll-back',
  permission: 'upgrade.roll-back',
  command: 'clusters upgrade <cluster>',
  flag: '--roll-back',
  examples: ['shop --roll-back --confirm shop --wait'],
  confirm: true,
  isWayBack: true,
  input: SINGLE_COPY_FIELD,
  withBackups: withBackupState,
  refuse: ({ cluster, input }) => {
    const { name, version, upgrade } = cluster;
    if (upgrade === undefined) return noUpgrade(cluster);
    if (servingSideOf(cluster) === 'old')
      return conflict('not-switched', `Cluster ${name} runs its old version ${version}. ${nextUpgradeStep(cluster, upgrade)}`);
    return refuseUnlessFollowing(cluster, upgrade) ?? refuseWhileInspected(cluster) ?? refuseSingleCopy(cluster, input);
  },
  changes: ({ cluster: { version, upgrade } }) => [{ name: 'version', from: version, to: upgrade?.from ?? version }],
  runbook: (given) => {
    const { name, version } = given.cluster;
    refreshStandby(given);
    return forBackupState(given.input, {
      ...switchSets(given, true),
      undo: `./holdfast clusters upgrade ${name} --version ${version}${wayBackOption(given.cluster)}, which needs no new copy.`,
    });
  },
});
