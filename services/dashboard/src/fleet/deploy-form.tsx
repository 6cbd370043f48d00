import { Badge, Button, Checkbox, Group, NativeSelect, NumberInput, Radio, SimpleGrid, Stack, Text, TextInput } from '@mantine/core';
import { useEffect, useState, type ReactNode } from 'react';
import { answer, api, faultOf, type Cluster, type Schemas } from '../api/client.js';
import { useLive } from '../api/live.js';
import { describeEngine } from '../clusters/engines.js';
import { BackupChoice } from '../backups/defaults.js';
import { CLOUD_CHOICES, emptied, isCloud, providerHas } from '../clouds/providers.js';
import { canWaitForReplica } from '../clusters/cluster.js';
import { RETENTION_PRESETS } from '../clusters/settings-rows.js';
import { Sentence, showBytes, showUsd } from '../parts/format.js';
import { Section, useUrlState, type UrlState } from '../parts/page.js';
import { splitList } from '../parts/grammar.js';
import { BUCKET_CHOICES } from './bucket-choice.js';
import { CloudChoice, cloudChoiceOf } from './cloud-choice.js';
import { EndpointChoice, endpointChoiceOf } from './endpoint-choice.js';
import { modeOf, MODES } from '../clusters/modes.js';
import { isBuilt, needsPreview, SupportNotice } from './engine-support.js';
import { HostChoice, labelsIn, placementOf } from './host-place.js';

export type Engine = Schemas['EngineList']['items'][number];

export interface Catalogue {
  readonly engine: Engine;
  readonly providers: Schemas['ProviderList']['items'];
  readonly plans: Schemas['PlanList']['items'];
  readonly accounts: Schemas['CloudAccountList']['items'];
}

export type Deployment = Omit<Schemas['DeployClusterBody'], 'reason' | 'planHash'> & Pick<Cluster, 'version' | 'mode' | 'provider'>;

export const modesOf = ({ capabilities }: Engine, version: string): Cluster['mode'][] =>
  (Object.keys(MODES) as Cluster['mode'][]).filter((mode) => isBuilt(capabilities[version]?.modes[mode]));

const plansFor = ({ id }: Engine, plans: Catalogue['plans']): Catalogue['plans'] =>
  plans.filter(({ memoryBytes }) => memoryBytes >= (describeEngine(id)?.peers?.memoryBytesMin ?? 0));

const hasLocale = ({ id }: Engine): boolean => describeEngine(id)?.hasLocales === true;

/** The request that the choices in the address stand for. What is not chosen, or no longer possible, gets a value that works here. */
export const deploymentOf = (choices: UrlState, { engine, providers, plans, accounts }: Catalogue): Deployment => {
  const usable = providers.filter(({ deployable }) => deployable);
  const free = usable.find(({ id, cloud }) => !cloud && (engine.available[id] ?? []).length > 0);
  const provider = usable.find(({ id }) => id === choices['provider']) ?? free ?? usable[0];
  const versions = engine.available[provider?.id ?? ''] ?? [];
  const version = [choices['version'], engine.defaultVersion].find((each) => each !== undefined && versions.includes(each)) ?? versions[0] ?? engine.defaultVersion;
  const mode = modesOf(engine, version).find((each) => each === (choices['mode'] ?? 'primary-replica')) ?? 'single';
  const { hasShardPrimaries, isSingleNode, offersSync, peers } = modeOf({ engine: engine.id, mode });
  const count = (name: string, usual: number): number => Number(choices[name] ?? usual);
  const fitting = plansFor(engine, plans);
  const isDefaultTooSmall = plans.some((plan) => plan.id === provider?.defaultPlan && !fitting.includes(plan));
  const allow = splitList(choices['allow'] ?? '');
  const isSync = choices['replication'] === 'sync' && offersSync;
  return {
    ...{ name: choices['name'] ?? '', engine: engine.id, version, mode, provider: provider?.id ?? '' },
    ...(hasShardPrimaries
      ? { shards: count('shards', 3), replicasPerShard: count('replicasPerShard', 1) }
      : { nodes: isSingleNode ? 1 : count('nodes', peers?.nodesMin ?? 3) }),
    ...(isSync && { replication: 'sync' }),
    ...endpointChoiceOf(choices, { engine: engine.id, mode, provider: provider?.id ?? '' }),
    ...(choices['preview'] !== undefined && needsPreview(engine, { version, mode, replication: isSync ? 'sync' : 'async' }) && { preview: true }),
    region: provider?.regions.find((region) => region === choices['region']),
    plan: fitting.find(({ id }) => id === choices['plan'])?.id ?? (isDefaultTooSmall ? fitting[0]?.id : provider?.defaultPlan) ?? '',
    ...(provider?.cloud && { plan: undefined, ...cloudChoiceOf(choices, provider, accounts) }),
    ...(choices['supportLevel'] !== undefined && { supportLevel: count('supportLevel', 1) as 1 | 2 | 3 }),
    ...(hasLocale(engine) && { locale: choices['locale']?.trim() || undefined, encoding: choices['encoding']?.trim() || undefined }),
    ...(providerHas(provider?.id, 'hasHosts') && placementOf(choices)),
    ...(splitList(choices['labels'] ?? '').length > 0 && { labels: labelsIn(choices['labels'] ?? '') }),
    ...(choices['noBackups'] !== undefined && { noBackups: true }),
    ...(allow.length > 0 && { allow, ...(choices['allowLockout'] !== undefined && { allowLockout: true }) }),
  };
};

/** The fields whose errors the form shows at their inputs. The others have an input only in some cases. */
export const fieldsWithErrors = (input: Deployment): string[] => [
  ...['name', 'labels', 'version', 'mode', 'provider', 'supportLevel', 'allow', 'preview', 'private', ...BUCKET_CHOICES],
  ...(isCloud(input.provider) ? CLOUD_CHOICES : ['plan']),
  ...(modeOf(input).isSingleNode ? [] : ['nodes']),
  ...(['shards', 'replicasPerShard', 'locale', 'encoding', 'hosts', 'hostLabels', 'zones', 'endpoint', 'address', 'dnsName', 'addressOn'] as const).filter(
    (name) => input[name] !== undefined,
  ),
];

interface FormProps {
  readonly catalogue: Catalogue;
  readonly input: Deployment;
  /** The refusal of the plan, whose faults are shown at their fields. */
  readonly error: unknown;
}

export const DeployForm = ({ isTaken, bucket, ...props }: FormProps & { isTaken: boolean; bucket?: ReactNode }): ReactNode => {
  const { catalogue: { engine }, input, error } = props;
  const [choices, change] = useUrlState();
  const count = (name: 'nodes' | 'shards' | 'replicasPerShard', label: string, min: number): ReactNode =>
    input[name] !== undefined && (
      <NumberInput
        key={`${input.mode} ${name}`}
        label={label}
        min={min}
        max={16}
        hideControls
        allowDecimal={false}
        defaultValue={input[name]}
        error={faultOf(error, name)}
        onChange={(value) => change({ [name]: String(value) })}
      />
    );
  const canWait = isBuilt(engine.capabilities[input.version]?.replication.sync) && modeOf(input).offersSync;
  return (
    <Stack>
      <Section title="Cluster">
        <SimpleGrid cols={{ base: 1, xs: 2 }}>
          <TextInput label="Name" autoFocus autoComplete="off" spellCheck={false} defaultValue={input.name} error={isTaken ? 'A cluster with this name already exists.' : faultOf(error, 'name')} onChange={(event) => change({ name: event.target.value })} />
          <NativeSelect
            label={`Version of ${engine.title}`}
            data={engine.versions.map((value) => (engine.available[input.provider]?.includes(value) === true ? { value, label: value } : { value, label: `${value} (no package on this provider)`, disabled: true }))}
            value={input.version}
            error={faultOf(error, 'version')}
            onChange={(event) => change({ version: event.target.value })}
          />
        </SimpleGrid>
        <Cards
          name="mode"
          label="Topology"
          value={input.mode}
          error={error}
          options={modesOf(engine, input.version).map((mode) => {
            const { title, description } = modeOf({ engine: engine.id, mode });
            return { value: mode, title, text: description };
          })}
        />
        <SimpleGrid cols={{ base: 1, xs: 2 }}>
          {[
            !modeOf(input).isSingleNode && count('nodes', 'Nodes', modeOf(input).peers?.nodesMin ?? 2),
            count('shards', 'Shards', 3),
            count('replicasPerShard', 'Replicas per shard', 0),
          ]}
        </SimpleGrid>
        {canWait && (
          <Checkbox label="Synchronous replication" description={canWaitForReplica(engine.id) ? 'Each commit waits for a replica, so it takes longer.' : 'Writes are refused while no replica is connected. They do not wait for one, so the latest can still be lost.'} checked={input.replication === 'sync'} error={faultOf(error, 'replication')} onChange={({ target }) => change({ replication: target.checked ? 'sync' : undefined })} />
        )}
        <SupportNotice engine={engine} input={input} error={error} />
        {hasLocale(engine) && <Locale {...props} />}
        <TextInput
          label="Labels"
          description="Optional, separated by commas. Clusters can be searched by them."
          placeholder="env=prod, team=checkout"
          spellCheck={false}
          defaultValue={choices['labels']}
          error={faultOf(error, 'labels')}
          onChange={(event) => change({ labels: event.target.value })}
        />
      </Section>
      <Machines {...props} />
      {bucket}
      <Section title="Backups and access">
        <BackupChoice input={input} />
        {modeOf(input).peers && <Text size="sm">{describeEngine(engine.id)?.peers?.restoreGives}</Text>}
        <Cards name="supportLevel" label="Backup retention" value={String(input.supportLevel ?? 1)} error={error} options={Object.entries(RETENTION_PRESETS).map(([value, preset]) => ({ value, ...preset }))} />
        <Allowed key={String(input.private)} {...props} />
      </Section>
    </Stack>
  );
};

const Locale = ({ input, error }: FormProps): ReactNode => {
  const [, change] = useUrlState();
  const field = (name: 'locale' | 'encoding', label: string, placeholder: string, description: string): ReactNode => (
    <TextInput
      {...{ label, placeholder, description }}
      spellCheck={false}
      defaultValue={input[name]}
      error={faultOf(error, name)}
      onChange={(event) => change({ [name]: event.target.value })}
    />
  );
  return (
    <SimpleGrid cols={{ base: 1, xs: 2 }}>
      {field('locale', 'Locale', 'C.UTF-8', 'Sets the sort order of text, such as en-US or de-DE.')}
      {field('encoding', 'Encoding', 'UTF8', 'For new databases. It cannot be changed later.')}
    </SimpleGrid>
  );
};

const Machines = ({ catalogue: { engine, providers, plans }, input, error }: FormProps): ReactNode => {
  const { cloud, untested, prices = {}, defaultPlan = '' } = providers.find(({ id }) => id === input.provider) ?? {};
  const ofHost = { value: defaultPlan, title: 'Same as its host', text: 'Each server is tuned for its host.' };
  const sizes = plansFor(engine, plans).map(({ id, cpuCount, memoryBytes, diskBytes }) => ({
    value: id,
    title: id,
    text: `${cpuCount} vCPU, ${showBytes(memoryBytes)} memory, ${showBytes(diskBytes)} disk. ${showUsd(prices[id]?.perMonthMicroUsd ?? 0)} a month`,
  }));
  const versionsAt = (id: string): string =>
    (engine.available[id] ?? []).length > 0
      ? `${engine.title} ${engine.available[id]?.join(', ')}`
      : `${engine.title} is not available. ${engine.whyNotAvailable?.[id] ?? 'This installation does not offer this provider.'}`;
  const usable = providers.filter(({ deployable }) => deployable).map(({ id, title, preview }) => ({ value: id, title, preview, text: versionsAt(id) }));
  return (
    <Section title="Machines">
      <Cards name="provider" label="Provider" value={input.provider} error={error} options={usable} resets={CLOUD_CHOICES} />
      {providerHas(input.provider, 'hasHosts') && <HostChoice error={error} />}
      {cloud && <Text size="xs" c="dimmed">{untested}</Text>}
      {cloud && <CloudChoice input={input} error={error} />}
      {input.plan !== undefined && (
        <Cards
          name="plan"
          label="Node size"
          value={input.plan}
          error={error}
          options={plans.some(({ id }) => id === defaultPlan) ? sizes : [ofHost, ...sizes]}
        />
      )}
      <EndpointChoice input={input} error={error} />
    </Section>
  );
};

const Allowed = ({ input, error }: FormProps): ReactNode => {
  const [choices, change] = useUrlState();
  const [text, setText] = useState(choices['allow'] ?? '');
  const { address, isPublic } = useLive({ key: ['own-address'], load: () => answer(api.GET('/v1/me/address')) }).data ?? {};
  const onCloud = isCloud(input.provider);
  const set = (allow: string): void => {
    setText(allow);
    // The mark keeps a list that the user has emptied from being proposed again.
    change({ allow, allowChosen: 'yes' });
  };
  const isExposed = onCloud && input.private !== true;
  const proposed = isExposed && isPublic === true && text === '' && choices['allowChosen'] === undefined ? address : undefined;
  useEffect(() => {
    if (proposed !== undefined) set(proposed);
  }, [proposed]);
  return (
    <>
      <TextInput
        label="IP allowlist"
        description={`Addresses and ranges, separated by commas. If empty, every ${input.private === true ? 'private ' : ''}address can connect.`}
        placeholder="203.0.113.0/24"
        value={text}
        error={faultOf(error, 'allow')}
        onChange={(event) => set(event.target.value)}
      />
      {isExposed && input.allow === undefined && (
        <Text size="sm" fw={600}>The whole internet can connect and try to log in. Enter the public addresses of your clients.</Text>
      )}
      <Group justify="space-between" gap="xs">
        {address !== undefined && (!onCloud || (isExposed && isPublic === true)) && (
          <Button variant="subtle" size="compact-sm" onClick={() => set([...new Set([...(input.allow ?? []), address])].join(', '))}>
            Add my address ({address})
          </Button>
        )}
        {input.allow && <Checkbox label="Deploy even if this locks me out" checked={input.allowLockout === true} onChange={({ target }) => change({ allowLockout: target.checked ? 'yes' : undefined })} />}
      </Group>
    </>
  );
};

interface CardsProps {
  readonly name: string;
  readonly label: string;
  readonly value: string;
  readonly error: unknown;
  readonly options: readonly { value: string; title: string; text: string; preview?: boolean }[];
  /** The fields that another choice empties. */
  readonly resets?: readonly string[];
}

/** A choice among a few options, which is kept in the address under the name of its field. */
const Cards = ({ name, label, value, error, options, resets }: CardsProps): ReactNode => {
  const [, change] = useUrlState();
  return (
    <Radio.Group name={name} label={label} value={value} error={faultOf(error, name)} onChange={(chosen) => change({ ...emptied(resets), [name]: chosen })}>
      <SimpleGrid cols={{ base: 1, xs: 3 }} spacing="xs" my={4}>
        {options.map((option) => (
          <Group component="label" key={option.value} className="choice" style={{ overflowWrap: 'anywhere' }} gap="xs" wrap="nowrap" align="flex-start">
            <Radio value={option.value} size="xs" mt={2} />
            <span>
              <Text span display="block" fw={600}>{option.title} {option.preview && <Badge component="span" color="yellow">Preview</Badge>}</Text>
              <Text span display="block" size="xs" c="dimmed"><Sentence>{option.text}</Sentence></Text>
            </span>
          </Group>
        ))}
      </SimpleGrid>
    </Radio.Group>
  );
};
