import {
  LOGINS,
  NO_CAPTURE_OBJECTS,
  previewWarnings,
  servingPrimaryOf,
  type CaptureObjects,
  type CaptureSupport,
  type ClusterShape,
  type Fault,
  type Refusal,
} from '@holdfast/domain';
import { captureSupportOf, specOf } from '@holdfast/engines/specs';
import { operation, type InputOf } from '../../lib/operation.js';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';

const INPUT = {
  publications: { type: 'texts', option: '--publication <name>', description: 'PostgreSQL: publications to create, each for all tables in the database.' },
  slots: { type: 'texts', option: '--slot <name>', description: 'PostgreSQL: logical replication slots to create, one for each consumer.' },
  database: { type: 'text', description: 'The database of these publications and slots. Default: `app`.', example: 'app' },
  plugin: { type: 'text', description: 'The output plugin of these slots. Default: `pgoutput`.', example: 'pgoutput' },
} as const;
type Input = InputOf<typeof INPUT>;

const NAME = /^[a-z_][a-z0-9_]{0,62}$/;
/** They are part of the cluster's state, and so of every plan. */
const OBJECTS_MAX = 100;

const NEW_SLOT = 'A new slot has only later changes. A consumer of an earlier slot of that name, as before a restore or undeletion, needs a new snapshot.';
const NEEDS_KEYS = 'Give every new table a primary key: UPDATE and DELETE fail on a published table without a replica identity.';

/** On a cluster that has capture, it adds publications and slots, and restores the login. */
export const enableCdc = operation<typeof INPUT, Input>({
  name: 'enable-cdc',
  summary: 'Turns on change data capture: creates a login for capture tools, and publications and slots where the engine has them.',
  route: 'POST /v1/clusters/{cluster}/cdc/enable',
  permission: 'cdc.enable',
  command: 'clusters cdc enable <cluster>',
  examples: ['shop --wait', 'shop --publication changes --slot debezium --wait', 'shop --database orders --slot warehouse --plan-only'],
  confirm: false,
  input: INPUT,
  refuse: ({ cluster, input }) => {
    const support = captureSupportOf(cluster);
    if ('whyNot' in support) return conflict('no-cdc', support.whyNot);
    const [fault, ...more] = support.source === 'slots' ? faultsOf(input) : faultsWithoutSlots(cluster, input);
    return fault === undefined ? tooMany(cluster, objectsOf(input)) : invalid(fault, ...more);
  },
  changes: ({ cluster }) => [{ name: 'change data capture', from: cluster.changeCapture ? 'on' : 'off', to: 'on' }],
  runbook: ({ cluster, input, step, forwardStep }) => {
    const primary = servingPrimaryOf(cluster);
    const wanted = objectsOf(input);
    const isNew = cluster.changeCapture === undefined;
    const { user } = LOGINS.cdc;
    const checked = step('preflight', {
      title: `Check that ${primary.name} can serve capture tools.`,
      nodes: [primary],
      deadline: '1m',
      do: ({ engine }) => engine.preflightCapture(wanted),
      noUndo: ONLY_READS,
    });
    const enabled = step('enable-capture', {
      title: `${isNew ? 'Create' : 'Update'} the login ${user}${describe(wanted)}.`,
      nodes: [primary],
      deadline: '5m',
      do: ({ engine }) => engine.enableCapture(wanted),
      undo: { title: 'Remove what this step created.', do: ({ engine }) => engine.withdrawCapture(checked.result.absent), skippable: true },
    });

    // Point of no return: the password is shown.
    forwardStep('publish', {
      title: 'Record that change data capture is on.',
      deadline: '1m',
      do: async ({ record }) => {
        await record({ type: 'ChangeCaptureEnabled', reference: enabled.result.reference, ...wanted });
        return { notice: `To connect a capture tool: ./holdfast credentials show ${cluster.name} --cdc` };
      },
    });
    const { caveats } = captureSupportOf(cluster) as CaptureSupport;
    return {
      nodesTouched: [primary],
      whenLate: 'undo',
      dataAtRisk: 'Nothing: no server is restarted.',
      warnings: [
        `${user} can read all data of the cluster.`,
        ...(wanted.slots.length > 0 ? [NEW_SLOT] : []),
        ...(wanted.publications.length > 0 ? [{ danger: NEEDS_KEYS }] : []),
        ...caveats,
        ...previewWarnings(specOf(cluster.engine), cluster.version, ['changeCapture']),
      ],
      undo: isNew ? 'Disable change data capture.' : 'Drop the new slots, or disable change data capture.',
    };
  },
});

const objectsOf = ({ publications = [], slots = [], database = LOGINS.application.database, plugin = 'pgoutput' }: Input): CaptureObjects => ({
  publications: [...new Set(publications)].map((name) => ({ database, name })),
  slots: [...new Set(slots)].map((name) => ({ database, name, plugin })),
});

const describe = ({ publications, slots }: CaptureObjects): string => {
  const created = [...publications.map(({ name }) => `the publication ${name}`), ...slots.map(({ name, plugin }) => `the slot ${name} (${plugin})`)];
  const [first] = [...publications, ...slots];
  return first === undefined ? '' : `, and create in the database ${first.database}: ${created.join(', ')}`;
};

const faultsOf = ({ publications = [], slots = [], database, plugin }: Input): Fault[] => {
  const faults = Object.entries({ publications, slots, plugin: plugin === undefined ? [] : [plugin] }).flatMap(([field, names]) =>
    names
      .filter((name) => !NAME.test(name))
      .map((name) => ({
        field,
        code: 'invalid-name',
        detail: `${JSON.stringify(name)} is not a valid name. Use up to 63 characters (a-z, 0-9 and _), not starting with a digit.`,
      })),
  );
  if (database !== undefined && publications.length + slots.length === 0) {
    faults.push({ field: 'database', code: 'unused-field', detail: 'A database applies only to publications and slots. Name one, or leave it out.' });
  }
  if (plugin !== undefined && slots.length === 0) {
    faults.push({ field: 'plugin', code: 'unused-field', detail: 'A plugin applies only to slots. Name one, or leave it out.' });
  }
  return faults;
};

const faultsWithoutSlots = ({ engine }: ClusterShape, input: Input): Fault[] =>
  (Object.keys(INPUT) as (keyof Input)[])
    .filter((field) => (input[field] ?? []).length > 0)
    .map((field) => ({ field, code: 'no-slots', detail: `Leave out ${field}: capture tools read the binary log of ${engine}, which covers all databases.` }));

const tooMany = ({ name, changeCapture = NO_CAPTURE_OBJECTS }: ClusterShape, wanted: CaptureObjects): Refusal | undefined => {
  const all = [changeCapture, wanted].flatMap(({ publications, slots }) => [...publications, ...slots]);
  if (new Set(all.map((each) => JSON.stringify(each))).size <= OBJECTS_MAX) return undefined;
  return conflict('too-many-objects', `Holdfast creates at most ${OBJECTS_MAX} publications and slots in ${name}. Drop slots that are no longer used.`);
};
