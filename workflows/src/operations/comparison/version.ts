// The major version. A document never downgrades a cluster, and never finishes an upgrade.
import { nextUpgradeStep } from '@holdfast/domain';
import { cleanVersion } from '@holdfast/domain/grammar';
import { ENGINES, findEngine } from '@holdfast/engines/specs';
import { choose, upgradeCluster } from '../upgrades/upgrade-cluster.js';
import type { ClusterDocument } from './document.js';
import { withCluster, type Aspect, type Finding } from './findings.js';

/** The catalogue's name of the document's version. YAML reads `8.0` as the number 8, which is therefore 8.0 and not 8.4. */
export const versionIn = ({ version: given }: ClusterDocument, engine: string): string | undefined => {
  if (given === undefined) return undefined;
  return findEngine(engine)?.versions.find((known) => Number(known) === given) ?? cleanVersion(ENGINES, engine, String(given));
};

export const version: Aspect = (wanted, { cluster }): Finding[] => {
  const { name, upgrade, version: from } = cluster;
  const to = versionIn(wanted, cluster.engine) ?? from;
  if (to === from) {
    return upgrade ? [{ note: `The upgrade of ${name} to ${upgrade.to} stays open until a person finishes it. ${nextUpgradeStep(cluster, upgrade)}` }] : [];
  }
  const online = choose(cluster, { version: to });
  const isOffline = 'refusal' in online && online.refusal.code === 'upgrade-method-not-built';
  const input = { version: to, ...(isOffline && ({ offline: true } as const)) };
  const choice = choose(cluster, input);
  if ('refusal' in choice) return [{ refusal: { field: 'version', code: choice.refusal.code, detail: choice.refusal.detail }, isFinal: upgrade === undefined }];
  const isLive = choice.method === 'live';
  const open = { id: '', from, to, since: '', phase: choice.noWayBack === undefined ? 'following' : 'one-way' } as const;
  return [
    {
      step: {
        key: `version:${to}`,
        field: 'version',
        summary: `Upgrade from version ${from} to ${to}.`,
        call: { operation: upgradeCluster, input },
        maySwitchOver: choice.method === 'rolling',
        ...(isOffline && { downtime: `Cluster ${name} can be upgraded only while it is down.` }),
        after: (state) => withCluster(state, { version: to, ...(isLive && { upgrade: open }) }),
      },
    },
  ];
};
