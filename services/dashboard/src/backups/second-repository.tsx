import { Text } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { useChange } from '../api/live.js';
import { FormButton } from '../parts/form-button.js';
import { showDuration, showTime } from '../parts/format.js';
import { Row, Section } from '../parts/page.js';
import type { Backups } from './backups.js';
import { KIND_TITLES, RepositoryForm } from './repositories.js';

const ROUTE = '/v1/clusters/{cluster}/second-repository';

/** Where backups and log are copied to, and how far that has come. */
export const SecondRepository = ({ cluster, backups: { secondRepositories } }: { cluster: Cluster; backups: Backups }): ReactNode => {
  const params = { path: { cluster: cluster.id } };
  const set = useChange((body: Schemas['BackupRepositoryBody']) => answer(api.PUT(ROUTE, { params, body: { ...body, url: body.url ?? '' } })));
  const stop = useChange(() => answer(api.DELETE(ROUTE, { params, body: {} })));
  const isOpen = cluster.status !== 'deleted';
  const setting = { label: 'Set second repository', title: `Copy the backups of ${cluster.name}`, hint: 'Choose a place that is not lost with the first.' };
  const stopping = { label: 'Stop copying', verb: 'Stop', title: `Stop copying the backups of ${cluster.name}`, hint: 'Copies stay until they expire.' };
  return (
    <Section
      title="Second repository"
      description={secondRepositories.length > 0 ? undefined : 'There is none, so the backups are lost with their repository.'}
      actions={isOpen && <RepositoryForm {...setting} permission="backup.configure" change={set} provider={cluster.provider} needsUrl />}
    >
      {secondRepositories.length > 0 && (
        <div className="rows">
          {secondRepositories.map((second) => (
            <Row key={second.url} title={KIND_TITLES[second.kind]} description={<Status second={second} />}>
              {isOpen && !second.isRetired && <FormButton {...stopping} permission="backup.configure" change={stop} submit={() => undefined} />}
            </Row>
          ))}
        </div>
      )}
    </Section>
  );
};

const Status = ({
  second: { url, isRetired, restorable, lagMs = 0, uncopiedCount, listedAt },
}: {
  second: Backups['secondRepositories'][number];
}): ReactNode => {
  const end = restorable.at(-1)?.to;
  const sentences = [
    isRetired && 'Retired: its copies stay until they expire.',
    end === undefined ? 'It has no backup yet.' : `Restorable up to ${showTime(end)}, ${showDuration(lagMs)} behind.`,
    uncopiedCount > 0 && `Backups that it lacks: ${uncopiedCount}.`,
    listedAt !== undefined && `Last seen ${showTime(listedAt)}.`,
  ];
  return (
    <>
      <Text ff="monospace" size="xs" style={{ overflowWrap: 'anywhere' }}>
        {url}
      </Text>
      {sentences.filter(Boolean).join(' ')}
    </>
  );
};
