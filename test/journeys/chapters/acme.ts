import { expect } from '@jest/globals';
import { ZONE } from '../../support/dns-server.js';
import { queryOnce } from '../../support/pooled-clients.js';
import { isPostgresql, type Chapter } from '../chapter.js';

const dnsName = `shop.${ZONE}`;

/** Just before the deletion, since a DNS name cannot be removed. machines/acme.ssh has renewals and losses. */
export const ACME: Chapter = {
  name: 'acme',
  operations: ['enable-acme', 'disable-acme'],
  needs: 'cluster-to-delete',
  isIn: (journey) => journey.provider === 'ssh' && isPostgresql(journey),
  run: async (life) => {
    const { operator, site } = life;
    const root = await site.acme!.start();
    await operator.run('move-endpoint', { dnsName });
    const { user, password, database, authority, pooled } = await operator.get('/credentials');
    const url = `postgresql://${String(user)}:${encodeURIComponent(password)}@${String(pooled.host)}:${String(pooled.port)}/${String(database)}`;
    const trusting = (ca: string): Promise<unknown> => queryOnce(url, 'select 1', { ssl: { ca, servername: dnsName } });
    await operator.run('enable-acme');
    await trusting(root);
    await expect(trusting(authority)).rejects.toThrow('certificate');
    await operator.run('disable-acme');
    await trusting(authority);
  },
};
