import { Alert, Button, Group, NativeSelect, Stack, Text } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import type { Cluster, Schemas } from '../api/client.js';
import { describeEngine } from '../clusters/engines.js';
import { modeOf } from '../clusters/modes.js';
import { inWords, Sentence, showBytes, State, type Look } from '../parts/format.js';
import { Facts } from '../parts/page.js';
import { modesOf, type Engine } from './deploy-form.js';
import { isBuilt } from './engine-support.js';

const STANDINGS: Readonly<Record<Schemas['Standing'], readonly [Look, string]>> = {
  works: ['good', 'tested'],
  preview: ['warning', 'preview'],
  'not-built': ['cancelled', 'not in Holdfast'],
  'not-in-engine': ['cancelled', 'not in this engine'],
};

const FEATURES = {
  pointInTimeRecovery: 'Restore to a time',
  onlineAdd: 'Add a node while writing',
  sharding: 'Add or remove shards',
  allowlist: 'Allowlist',
  pool: 'Connection pool',
  extensions: 'Extensions',
  changeCapture: 'Change data capture',
} as const;

const show = (standing: Schemas['Standing'] = 'not-built'): ReactNode => <State look={STANDINGS[standing][0]}>{STANDINGS[standing][1]}</State>;

/** What Holdfast can do with each version of an engine, and where it can be deployed now. */
export const EngineDetails = ({ engine, choose }: { engine: Engine; choose: (version: string) => void }): ReactNode => {
  const [version, setVersion] = useState(engine.defaultVersion);
  const [abilities, support, peers] = [engine.capabilities[version], engine.support?.[version], describeEngine(engine.id)?.peers];
  const providers = Object.entries(engine.available).flatMap(([provider, versions]) => (versions.includes(version) ? provider : []));
  const topology = (mode: Cluster['mode']): [string, ReactNode] => [modeOf({ engine: engine.id, mode }).title, show(abilities?.modes[mode])];
  return (
    <Stack gap="sm">
      <Text>
        <Sentence>{engine.description}</Sentence>
      </Text>
      <NativeSelect label="Version" maw={200} data={engine.versions} value={version} onChange={({ target }) => setVersion(target.value)} />
      {support?.unmaintained && (
        <Alert color="yellow" title="No longer maintained">
          {support.unmaintained.reason} Use {support.unmaintained.instead} instead.
        </Alert>
      )}
      {support?.standIn !== undefined && (
        <Alert color="yellow" title="Preview">
          What is marked as tested ran on {support.standIn}.
        </Alert>
      )}
      <Facts>
        {{
          Category: inWords(engine.category),
          'Available now on': providers.join(', ') || 'No provider',
          'Tested on': support?.testedOn.join(', ') || 'No provider',
          Memory: peers && `At least ${showBytes(peers.memoryBytesMin)} for each node`,
          ...Object.fromEntries(modesOf(engine, version).map(topology)),
          'Synchronous writes': isBuilt(abilities?.replication.sync) && (
            <>
              {show(abilities?.replication.sync)} {abilities?.syncPromise}
            </>
          ),
          'Safe writes': peers?.safeWrites,
          Restores: peers?.restoreGives,
          ...Object.fromEntries(Object.entries(FEATURES).map(([feature, title]) => [title, show(abilities?.[feature as keyof typeof FEATURES])])),
          'Not tested': support !== undefined && support.untested.length > 0 && inWords(support.untested.join(', ')),
        }}
      </Facts>
      <Group justify="flex-end">
        <Button onClick={() => choose(version)}>
          Select {engine.title} {version}
        </Button>
      </Group>
    </Stack>
  );
};
