// Change data capture. Publications and slots that a document does not list are left alone.
import { LOGINS, missingCaptureObjects, NO_CAPTURE_OBJECTS, type CaptureObjects, type ExistingCluster } from '@holdfast/domain';
import { disableCdc } from '../databases/disable-cdc.js';
import { enableCdc } from '../databases/enable-cdc.js';
import { withEvents, wrong, type Aspect, type Finding } from './findings.js';

export const capture: Aspect = ({ cdc }, { cluster }) => {
  const { changeCapture: present } = cluster;
  if (cdc === undefined) return [];
  if (cdc === 'off') return present === undefined ? [] : [disabling(cluster)];
  const { publications = [], slots = [] } = cdc;
  const changed = slots.find(({ name, database, plugin }) =>
    present?.slots.some((slot) => slot.name === name && ((database ?? slot.database) !== slot.database || (plugin ?? slot.plugin) !== slot.plugin)),
  );
  if (changed) return [wrong('cdc.slots', 'cannot-change', `The slot ${changed.name} has another database or plugin. Drop it first, or use another name.`)];
  const inApp = { database: LOGINS.application.database };
  const wanted = { publications: publications.map((each) => ({ ...inApp, ...each })), slots: slots.map((each) => ({ ...inApp, plugin: 'pgoutput', ...each })) };
  const missing = missingCaptureObjects(wanted, present ?? NO_CAPTURE_OBJECTS);
  // Publications come first: a slot cannot decode changes that are older than its publication.
  const [[publication], [slot]] = [missing.publications, missing.slots];
  if (publication !== undefined) {
    const { name, database } = publication;
    return [enabling(cluster, `the publication ${name} in ${database}`, { publications: [name], database }, { publications: [publication] })];
  }
  if (slot === undefined) return present === undefined ? [enabling(cluster, 'the login', {}, {})] : unlisted(cluster, missingCaptureObjects(present, wanted));
  const { name, ...place } = slot;
  return [enabling(cluster, `the slot ${name}`, { slots: [name], ...place }, { slots: [slot] })];
};

const unlisted = (cluster: ExistingCluster, { publications, slots }: CaptureObjects): Finding[] => {
  const names = [...publications, ...slots].map(({ name }) => name).join(', ');
  return names === '' ? [] : [{ note: `These publications and slots are not listed, and stay: ${names}. See ./holdfast clusters cdc show ${cluster.name}` }];
};

const enabling = ({ id: clusterId }: ExistingCluster, what: string, input: Record<string, unknown>, made: Partial<CaptureObjects>): Finding => ({
  step: {
    key: `cdc:${what}`,
    field: 'cdc',
    summary: `Create ${what} for change data capture.`,
    call: { operation: enableCdc, input },
    after: (state) => withEvents(state, [{ type: 'ChangeCaptureEnabled', data: { clusterId, reference: '', ...NO_CAPTURE_OBJECTS, ...made } }]),
  },
});

const disabling = ({ id: clusterId }: ExistingCluster): Finding => ({
  step: {
    key: 'cdc:off',
    field: 'cdc',
    summary: 'Turn off change data capture.',
    call: { operation: disableCdc, input: {} },
    dataLoss: 'Consumers lose the changes that they have not read yet.',
    after: (state) => withEvents(state, [{ type: 'ChangeCaptureDisabled', data: { clusterId } }]),
  },
});
