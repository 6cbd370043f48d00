import type { ExistingCluster } from '../cluster/cluster.state.js';
import { DAY_MS } from '../grammar/quantities.js';
import { nextUpgradeStep } from '../upgrade/next-step.js';
import { ruleIn, type AlertSettings } from './alert-settings.js';
import type { AlertDescription } from './alerts.state.js';

interface Subject {
  readonly cluster: ExistingCluster;
  readonly settings: Pick<AlertSettings, 'rules'>;
  readonly isUpgradeStalled?: boolean;
  readonly now: Date;
}

/** A live upgrade that does not replicate, or that nobody has finished. */
export const upgradeTroublesOf = ({ cluster, settings, isUpgradeStalled, now }: Subject): (AlertDescription & { readonly cause: string })[] => {
  const { name, upgrade } = cluster;
  if (upgrade === undefined || upgrade.phase === 'copying') return [];
  const about = { cause: 'upgrade', advice: nextUpgradeStep(cluster, upgrade, isUpgradeStalled), command: `./holdfast clusters show ${name}` };
  if (upgrade.phase === 'broken' || (upgrade.phase === 'following' && isUpgradeStalled === true)) {
    const evidence = upgrade.cause ?? 'Changes are not reaching the nodes of the other version, and the primary retains its log for them.';
    return [{ ...about, rule: 'upgrade-broken', title: 'its upgrade is not replicating', evidence }];
  }
  if (now.getTime() - Date.parse(upgrade.since) < Number(ruleIn(settings, 'upgrade-unfinished').limit) * DAY_MS) return [];
  const evidence = `It has had two sets of nodes since ${upgrade.since}, and most operations are refused.`;
  return [{ ...about, rule: 'upgrade-unfinished', title: 'its upgrade is not finished', evidence }];
};
