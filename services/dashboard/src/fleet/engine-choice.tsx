// The wizard's first screen: a card for each engine.
import { ENGINE_CATEGORIES, searchEngines } from '@holdfast/domain/grammar';
import { Button, Chip, Group, Paper, SimpleGrid, Stack, Text, TextInput, UnstyledButton } from '@mantine/core';
import { IconSearch } from '@tabler/icons-react';
import { useState, type ReactNode } from 'react';
import { EngineIcon, rankOf } from '../clusters/engine-icon.js';
import { Dialog } from '../operations/operation-controls.js';
import { Disclosure } from '../operations/plan-dialog.js';
import { inWords } from '../parts/format.js';
import { Empty, Facts, useUrlState } from '../parts/page.js';
import type { Engine } from './deploy-form.js';
import { EngineDetails } from './engine-details.js';
import { isUnmaintained, SupportBadges } from './engine-support.js';

export const EngineChoice = ({ engines }: { engines: readonly Engine[] }): ReactNode => {
  const [{ engine: before, category: chosen, details }, change] = useUrlState();
  const [search, setSearch] = useState('');
  const category = ENGINE_CATEGORIES.find((each) => each === chosen);
  const found = searchEngines(engines.toSorted(byUse), { search, category });
  const later = found.filter(({ deployable }) => !deployable);
  const detailed = engines.find(({ id, deployable }) => id === details && deployable);
  const choose = ({ id }: Engine, version?: string): void => {
    const anew = id !== before && {
      version: undefined,
      mode: undefined,
      nodes: undefined,
      replication: undefined,
      preview: undefined,
      name: `${id}-${Math.random().toString(36).slice(2, 6)}`,
    };
    change({ ...anew, ...(version && { version }), engine: id, step: 'configure', details: undefined }, { replace: false });
  };
  return (
    <>
      <TextInput
        type="search"
        aria-label="Search engines"
        placeholder="Search engines"
        leftSection={<IconSearch size={16} />}
        maw={320}
        value={search}
        onChange={(event) => setSearch(event.target.value)}
      />
      <Chip.Group value={category ?? ''} onChange={(value) => change({ category: String(value) })}>
        <Group gap={6} role="radiogroup" aria-label="Category">
          {['', ...ENGINE_CATEGORIES].map((each) => (
            <Chip key={each} name="category" value={each} variant="outline">
              {inWords(each || 'all')}
            </Chip>
          ))}
        </Group>
      </Chip.Group>
      {found.length === 0 && <Empty title="No engine matches." />}
      <SimpleGrid cols={{ base: 1, xs: 2, lg: 3 }}>
        {found
          .filter(({ deployable }) => deployable)
          .map((engine) => (
            <Card key={engine.id} engine={engine} choose={() => choose(engine)} explain={() => change({ details: engine.id })} />
          ))}
      </SimpleGrid>
      {later.length > 0 && (
        <Disclosure title={`Engines that cannot be deployed (${later.length})`} open={search !== '' || category !== undefined}>
          <Facts>{Object.fromEntries(later.map(({ title, notDeployable }) => [title, notDeployable]))}</Facts>
        </Disclosure>
      )}
      <Dialog opened={detailed !== undefined} onClose={() => change({ details: undefined })} title={detailed?.title ?? ''} size={760}>
        {detailed && <EngineDetails engine={detailed} choose={(version) => choose(detailed, version)} />}
      </Dialog>
    </>
  );
};

/** The most used first, and those that nobody maintains last. */
const byUse = (one: Engine, other: Engine): number => Number(isUnmaintained(one)) - Number(isUnmaintained(other)) || rankOf(one.id) - rankOf(other.id);

/** A card is a button, which cannot hold a link. */
const withoutManualPath = (text: string): string => text.replace(/ \((?:see )?docs\/[^)]*\)/, '');

const Card = ({ engine, choose, explain }: { engine: Engine; choose: () => void; explain: () => void }): ReactNode => (
  <Paper className="fleet-count" p={0} display="flex" style={{ flexDirection: 'column' }}>
    <UnstyledButton p="md" pb={0} display="flex" flex={1} onClick={choose}>
      <Stack component="span" gap={8} h="100%">
        <Group component="span" gap="xs">
          <EngineIcon engine={engine.id} size={32} />
          <Text span size="md" fw={650}>
            {engine.title}
          </Text>
          <SupportBadges engine={engine} />
        </Group>
        <Text span c="dimmed">
          {withoutManualPath(engine.description)}
        </Text>
      </Stack>
    </UnstyledButton>
    <Group justify="space-between" wrap="nowrap" pl="md" p="xs">
      <Text size="xs">
        {engine.versions.length === 1 ? 'Version' : 'Versions'} {engine.versions.join(', ')}
      </Text>
      <Button variant="subtle" size="compact-sm" flex="none" aria-label={`Details of ${engine.title}`} onClick={explain}>
        Details
      </Button>
    </Group>
  </Paper>
);
