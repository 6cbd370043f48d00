import { allEncrypt, type ClusterShape, type Refusal } from '@holdfast/domain';
import { operation, type InputOf } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { restartsForAuthority, whyRestarts } from './retire-ca.peers.js';

const INPUT = {
  certificate: { type: 'secret', description: 'Your own CA’s certificate with its chain up to the root, in PEM format. Default: Holdfast makes a CA.' },
  key: { type: 'secret', description: 'That CA’s private key, in PEM format and without a passphrase. It is never shown again.' },
  import: { type: 'flag', description: 'Use your own CA. Implied by its certificate and key.' },
  replaceNext: { type: 'flag', description: 'Replace the CA of an unfinished rotation.' },
} as const;

type Input = InputOf<typeof INPUT>;

const TRUSTS_ROOT =
  'Holdfast will trust the root of your CA, and so any certificate that it issues for the nodes’ addresses. Some engines’ servers check no name in each ' +
  'other’s certificates, so use this CA for nothing else, also for no other cluster.';

/** The first half of a replacement: clients get time to trust the next CA. `retire-ca` is the second. */
export const rotateCa = operation<typeof INPUT, Input>({
  name: 'rotate-ca',
  summary: 'Begins to replace the cluster’s CA, with a new one or your own. Clients are given both until you retire the former one.',
  route: 'POST /v1/clusters/{cluster}/rotate-ca',
  // For admins: whoever has the CA's key can pose as a server, and so collect passwords.
  permission: 'ca.rotate',
  command: 'clusters rotate-ca <cluster>',
  examples: ['shop --wait', 'shop --certificate-file chain.pem --key-file ca.key --wait'],
  confirm: false,
  input: INPUT,
  // Secrets are in no plan, so `import` records that the request had them.
  expand: (input) => {
    const missing = (['certificate', 'key'] as const).filter((field) => !(input[field] as string | undefined));
    if (missing.length === 2 && input.import !== true) return {};
    const faults = missing.map((field) => ({
      field,
      code: 'invalid-ca',
      detail: `Your own CA needs both its certificate and its key, but the ${field} is missing.`,
    }));
    return { fields: { import: true }, faults };
  },
  refuse: ({ cluster, input }) => {
    if (cluster.nextAuthority === undefined || input.replaceNext === true) return whyNoReplacement(cluster);
    const ways = `Finish that with ./holdfast clusters retire-ca ${cluster.name}, or give up its CA with --replace-next.`;
    return conflict('rotation-unfinished', `The CA of ${cluster.name} is already being replaced. ${ways}`);
  },
  runbook: ({ cluster, input, step, forwardStep }) => {
    const isImported = input.import === true;
    const retire = `./holdfast clusters retire-ca ${cluster.name}`;
    const next = step('prepare-ca', {
      title: isImported ? 'Check your CA, and that it can sign for every address of the cluster.' : 'Make a new CA.',
      deadline: '1m',
      do: ({ engine }) => engine.prepareAuthority(isImported),
      undo: { title: 'Destroy the new CA, which was never shown.', do: ({ engine }) => engine.discardAuthority(), always: true },
    });
    forwardStep('publish', {
      title: 'Give clients both CAs from now on.',
      deadline: '1m',
      do: async ({ engine, record }) => {
        // First the secret, which the watcher reads again when it sees the fact.
        await engine.stageAuthority(next.result.reference, 'trusted');
        await record({ type: 'AuthorityAnnounced', ...next.result });
        if (cluster.nextAuthority !== undefined) await engine.destroyPasswords([cluster.nextAuthority.reference]);
        return {
          notice: `The next CA is ${next.result.subject}. Give every client the CA file of ./holdfast clusters connect ${cluster.name}, and run ${retire}`,
        };
      },
    });
    return {
      nodesTouched: [],
      whenLate: 'undo',
      dataAtRisk: 'Nothing: no server is contacted.',
      warnings: [
        `The present CA stays in use until you run ${retire}.`,
        ...(restartsForAuthority(cluster) ? [whyRestarts(cluster)] : []),
        ...(isImported ? [TRUSTS_ROOT] : []),
        ...(cluster.nextAuthority === undefined ? [] : ['Clients that already have the CA file of the unfinished rotation need the new one.']),
      ],
      undo: 'Nothing changes for clients or servers until the former CA is retired.',
    };
  },
});

export const whyNoReplacement = (cluster: ClusterShape): Refusal | undefined => {
  const { name } = cluster;
  return allEncrypt(cluster)
    ? undefined
    : conflict('no-encryption', `Not every server of ${name} has a certificate. First run ./holdfast clusters renew-certificates ${name}`);
};
