import { disableAcme } from '../security/disable-acme.js';
import { enableAcme } from '../security/enable-acme.js';
import { withCluster, type Aspect, type Step } from './findings.js';

export const acme: Aspect = ({ acme: isWanted }, { cluster: { pool, endpointOnNodes } }) => {
  if (isWanted === undefined || isWanted === (pool?.publicCertificate !== undefined)) return [];
  const publicCertificate = isWanted ? { name: endpointOnNodes?.dnsName ?? '', issuedAt: '', expiresAt: '' } : undefined;
  const step: Step = {
    key: `acme:${isWanted}`,
    field: 'acme',
    summary: `Give the pooled address ${isWanted ? 'a public certificate' : 'a certificate of the cluster’s CA'}.`,
    call: { operation: isWanted ? enableAcme : disableAcme, input: {} },
    after: (state) => withCluster(state, { pool: pool && { ...pool, publicCertificate } }),
  };
  return [{ step }];
};
