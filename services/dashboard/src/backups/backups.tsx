import { Stack, Text } from '@mantine/core';
import type { UseQueryResult } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { answer, api, type Schemas } from '../api/client.js';
import { aboutCluster, useLive } from '../api/live.js';
import { showDuration, Time } from '../parts/format.js';

export type Backups = Schemas['Backups'];

/** Unlike other data it is loaded whenever a screen opens: the archived log grows without facts. */
export const useBackups = (clusterId: string): UseQueryResult<Backups> =>
  useLive({
    key: ['backups', clusterId],
    load: () => answer(api.GET('/v1/clusters/{cluster}/backups', { params: { path: { cluster: clusterId } } })),
    follows: (fact) => /^(?:backups|cluster)-/.test(fact.stream) && aboutCluster(clusterId)(fact),
    isVolatile: true,
  });

/** What the Overview says about a cluster's backups. */
export const BackupStatus = ({ backups }: { backups: Backups }): ReactNode => {
  const schedule = backups.repositories.find((repository) => repository.schedule !== undefined)?.schedule;
  return (
    <Stack gap={2}>
      <RestorableRanges backups={backups} />
      {!backups.isScheduled && <Text c="var(--bad)">No backups are scheduled.</Text>}
      {backups.isScheduled && <Text c="dimmed">{schedule === undefined ? 'The first one is due.' : `Backs up ${schedule.words}, and keeps ${schedule.keeps}.`}</Text>}
      {backups.needsRecoveryFile && <Text>Save the recovery file on the Backups tab. Without it, the backups are lost with this installation.</Text>}
    </Stack>
  );
};

/** To which times the cluster can go back, and when a restore was last proven. */
export const RestorableRanges = ({ backups: { restorable, items, problem } }: { backups: Backups }): ReactNode => {
  const range = restorable.at(-1);
  const proof = items.find((backup) => backup.proof?.outcome === 'proven')?.proof;
  return (
    <Stack gap={2}>
      {range === undefined && <Text>There is no backup to go back to.</Text>}
      {range && range.from === range.to && <Text>Restorable as of <Time at={range.to} exact />.</Text>}
      {range && range.from !== range.to && <Text>Restorable to any second from <Time at={range.from} exact /> to <Time at={range.to} exact />.</Text>}
      {range && <Text c="dimmed">{proof === undefined ? 'No restore has been proven yet.' : <>A restore was proven <Time at={proof.at} />, in {showDuration(proof.durationMs)}.</>}</Text>}
      {problem && <Text c="var(--bad)">Failing since <Time at={problem.since} exact />: {problem.text}</Text>}
    </Stack>
  );
};
