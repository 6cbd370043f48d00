import { publicCertificateReference } from '@holdfast/domain';
import type { RunbookGiven } from '../../lib/operation.js';

type Given = Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>;

export const orderCertificate = ({ step }: Given, name: string, isForced = false): void => {
  step('order-certificate', {
    title: `Order a public certificate for ${name}${isForced ? '' : ', unless a fresh one is stored'}.`,
    deadline: '20m',
    isChained: false,
    do: ({ endpoint }) => endpoint.orderCertificate(name, isForced),
    noUndo: 'It is kept for the next attempt, since CAs limit how many they issue.',
  });
};

/** Lists the steps that change the pool's certificate. The second is past the point of no return. */
export const switchPoolCertificate = ({ step, forwardStep }: Given, isPublic: boolean): void => {
  const shown = step('certify-pool', {
    title: `Give the pooled address ${isPublic ? 'the public certificate' : 'a certificate of the cluster’s CA'}. Existing connections stay open.`,
    deadline: '2m',
    do: ({ endpoint }) => endpoint.showCertificate(isPublic),
    undo: { title: 'Return to the former kind of certificate.', do: async ({ endpoint }) => void (await endpoint.certifyPool()), skippable: true },
  });
  forwardStep('publish', {
    title: 'Record the certificate: the pool keeps it wherever it moves.',
    deadline: '1m',
    do: ({ record }) => record({ type: 'PoolOpened', ...shown.result }),
  });
};

export const destroyPublicKey = ({ cluster, forwardStep }: Given): void => {
  forwardStep('destroy-key', {
    title: 'Destroy the key of the public certificate.',
    deadline: '1m',
    do: ({ engine }) => engine.destroyPasswords([publicCertificateReference(cluster.id)]),
  });
};
