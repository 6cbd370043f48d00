import { ActionIcon, Badge, Button, Code, Group, Text, Textarea, TextInput } from '@mantine/core';
import { IconX } from '@tabler/icons-react';
import { useState, type ReactNode } from 'react';
import type { Cluster, Schemas } from '../api/client.js';
import { OperationButton } from '../operations/operation-controls.js';
import type { OperationWish } from '../operations/declarations.js';
import { Warning } from '../operations/plan-view.js';
import { ActionButton, useRefusal } from '../parts/controls.js';
import { FormButton } from '../parts/form-button.js';
import { Time } from '../parts/format.js';
import { splitList } from '../parts/grammar.js';
import { Loaded, Row, Section, useUrlState } from '../parts/page.js';
import { useAllowlist, useCluster } from './cluster.js';
import { SecurityCheck } from './security-check.js';
import { PublicCertificate } from './public-certificate.js';
import { useSettings } from './settings-rows.js';
import { offersOf } from './wishes.js';

export const SecurityTab = (): ReactNode => {
  const cluster = useCluster();
  const [{ at }] = useUrlState();
  const mayCheck = useRefusal('cluster.logs') === undefined;
  return (
    <>
      <Section title="IP allowlist" description="Only the listed addresses and ranges can connect. With an empty list, every address can.">
        <Loaded query={useAllowlist(cluster, at)} lines={2}>{(saved) => <Allowlist key={cluster.id} cluster={cluster} saved={saved} />}</Loaded>
      </Section>
      <Section title="Credentials">
        <div className="rows">
          <Row title="Rotate a password" description="Clients get a new password. The old one stays valid for a grace period."><OperationButton {...offersOf(cluster).rotate} /></Row>
          <Row title="End the grace period" description="Servers refuse the old password from now on.">
            <OperationButton wish={{ command: 'credentials retire', verb: 'Retire old password', title: `Retire an old password of ${cluster.name}`, cluster, ask: ['login'] }} />
          </Row>
          <InternalPasswords cluster={cluster} />
        </div>
      </Section>
      <Certificates cluster={cluster} />
      {mayCheck && at === undefined && cluster.status === 'running' && <SecurityCheck cluster={cluster} />}
    </>
  );
};

/** Edits are kept apart from the saved list, so that a change by somebody else is neither hidden nor taken back. */
const Allowlist = ({ cluster, saved }: { cluster: Cluster; saved: Schemas['Allowlist'] }): ReactNode => {
  const [edits, setEdits] = useState<{ readonly added: readonly string[]; readonly removed: readonly string[] }>({ added: [], removed: [] });
  const [text, setText] = useState('');
  const isOff = useRefusal('access.write') !== undefined;
  const allow = [...new Set([...saved.allow, ...edits.added])].filter((entry) => !edits.removed.includes(entry));
  const isChanged = allow.length !== saved.allow.length || allow.some((entry) => !saved.allow.includes(entry));
  const add = (entries: readonly string[]): void => setEdits({ added: [...edits.added, ...entries], removed: edits.removed.filter((entry) => !entries.includes(entry)) });
  const discard = (): void => setEdits({ added: [], removed: [] });
  // Only the changes are sent, so that an entry which somebody else adds meanwhile stays.
  const changes = { add: allow.filter((entry) => !saved.allow.includes(entry)), remove: saved.allow.filter((entry) => !allow.includes(entry)) };
  const input = allow.length === 0 ? { allow } : Object.fromEntries(Object.entries(changes).filter(([, entries]) => entries.length > 0));
  const wish: OperationWish = {
    ...{ command: 'access allow', verb: 'Review and apply', cluster, input, omit: ['allow', 'add', 'remove'], onAccepted: discard },
    ...(allow.length === 0 ? { title: `Open ${cluster.name} to every address`, typeName: true } : { title: `Limit access to ${cluster.name}` }),
  };
  return (
    <>
      {saved.youMayConnect === false && <Warning>{`You would connect from ${saved.you}, which is not allowed.`}</Warning>}
      {saved.notYetOn.length > 0 && <Warning>{`The list is not yet enforced on ${saved.notYetOn.join(', ')}, which could not be reached.`}</Warning>}
      {allow.length === 0 ? (
        <Text fw={600}>{isChanged ? 'The cluster would be' : 'The cluster is'} open to every address that can reach it.</Text>
      ) : (
        <ul className="rows" aria-label="Allowed addresses" style={{ maxWidth: 560 }}>
          {allow.map((entry) => (
            <Group component="li" key={entry} gap="xs" py={6}>
              <Code fz="sm">{entry}</Code>
              {entry.replace(/\/(?:32|128)$/, '') === saved.you && <Badge>Your address</Badge>}
              {!saved.allow.includes(entry) && <Badge color="orange">Not applied yet</Badge>}
              <ActionIcon ml="auto" variant="subtle" color="gray" aria-label={`Remove ${entry}`} disabled={isOff} onClick={() => setEdits({ ...edits, removed: [...edits.removed, entry] })}><IconX size={16} /></ActionIcon>
            </Group>
          ))}
        </ul>
      )}
      <form onSubmit={(event) => { event.preventDefault(); add(splitList(text)); setText(''); }}>
        <Group gap="xs" align="flex-end">
          <TextInput label="Address or range" placeholder="203.0.113.0/24" flex="0 1 18rem" disabled={isOff} value={text} onChange={(event) => setText(event.target.value)} />
          <ActionButton type="submit" variant="default" permission="access.write">Add</ActionButton>
          {saved.you !== undefined && !allow.some((entry) => entry.replace(/\/(?:32|128)$/, '') === saved.you) && <ActionButton variant="subtle" permission="access.write" onClick={() => add([saved.you ?? ''])}>Add my address ({saved.you})</ActionButton>}
        </Group>
      </form>
      <Group gap="xs">
        <OperationButton variant="filled" wish={wish} whyNot={isChanged ? undefined : 'The list has not been changed.'} />
        {isChanged && <Button variant="default" onClick={discard}>Discard changes</Button>}
      </Group>
    </>
  );
};

const InternalPasswords = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const wish = { command: 'clusters rotate-passwords', title: `Rotate the internal passwords of ${cluster.name}`, cluster } as const;
  const [description, how] = cluster.hasFormerPasswords
    ? ['Their rotation is unfinished, so the former ones may still work.', { verb: 'Finish rotation', input: { finish: true } }]
    : ['Holdfast, the replicas and the pool log in with them.', { verb: 'Rotate internal passwords' }];
  return <Row title="Internal passwords" description={description}><OperationButton wish={{ ...wish, ...how }} /></Row>;
};

const Certificates = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { name, nodes, alternativeNames, nextCa } = cluster;
  const [expiresAt] = nodes.flatMap(({ certificate }) => certificate?.expiresAt ?? []).sort();
  const clear = nodes.filter(({ certificate }) => certificate === undefined).map((node) => node.name);
  const isRequired = nodes.every(({ certificate }) => certificate?.onlyEncrypted === true);
  const description = (
    <>
      {clear.length > 0 ? `Connections to ${clear.join(', ')} are not encrypted. ` : `Connections are encrypted; plaintext is ${isRequired ? 'refused' : 'still accepted'}. `}
      {expiresAt !== undefined && <>The first certificate expires <Time at={expiresAt} />, and is renewed before that.</>}
    </>
  );
  return (
    <Section title="Encryption">
      <div className="rows">
        <Row title="Certificates" description={description}>
          <OperationButton wish={{ command: 'clusters renew-certificates', verb: 'Renew now', title: `Renew the certificates of ${name}`, cluster, ask: ['refuseClear'] }} />
        </Row>
        <Row title="Certificate authority" description={nextCa ? `Give every client the CA file under Connect, which now includes ${nextCa.subject}.` : 'It signs the servers’ certificates.'}>
          <Group gap="xs">
            <OperationButton wish={{ command: 'clusters rotate-ca', verb: 'Rotate CA', title: `Rotate the CA of ${name}`, cluster, ask: ['certificate', 'key', 'replaceNext'] }} />
            {nextCa && <OperationButton wish={{ command: 'clusters retire-ca', verb: 'Retire old CA', title: `Retire the old CA of ${name}`, cluster }} />}
          </Group>
        </Row>
        <Row title="Machine keys" description="They sign leases and, on a cloud, open the machines over SSH.">
          <OperationButton wish={{ command: 'clusters rotate-keys', verb: 'Rotate keys', title: `Rotate the machine keys of ${name}`, cluster }} />
        </Row>
        <PublicCertificate cluster={cluster} />
        <Row title="Additional hostnames" description={alternativeNames.join(', ') || 'Certificates cover only the machines’ addresses.'}>
          <FormButton label="Edit names" title={`Names in the certificates of ${name}`} permission="cluster.certify" change={useSettings(cluster)} submit={(form) => ({ alternativeNames: splitList(form('names')) })}>
            <Textarea name="names" label="DNS names and addresses" description="One per line. Certificates are renewed to include them." rows={4} data-autofocus defaultValue={alternativeNames.join('\n')} />
          </FormButton>
        </Row>
      </div>
    </Section>
  );
};
