import { X509Certificate } from 'node:crypto';
import { expect } from '@jest/globals';
import { HttpSession } from '../../../engines/src/kit/http.js';
import { withLogin } from '../../../engines/src/opensearch/api.js';
import { LAYOUT, SECURITY_INDEX } from '../../../engines/src/opensearch/layout.js';
import { filesWith, type FurtherSecrets } from '../internal-passwords.js';

/** The admin certificate and its subject. */
export const furtherSecrets: FurtherSecrets = async (scene) => {
  const node = scene.member();
  const readsHashes = async (pem: string): Promise<boolean> => {
    const session = new HttpSession(node, undefined, { key: pem, cert: pem });
    const [answer] = await Promise.allSettled([session.call({ path: `/${SECURITY_INDEX}/_doc/internalusers` })]).finally(() => session.close());
    return answer.status === 'fulfilled' && answer.value.text.includes('"found":true');
  };
  const former = await node.machine.readFile(LAYOUT.adminIdentity);
  expect(await readsHashes(former)).toBe(true);
  return async () => {
    expect([await readsHashes(former), await readsHashes(await node.machine.readFile(LAYOUT.adminIdentity))]).toEqual([false, true]);
    const folders = scene.members.map(({ machine }) => `${machine.dataDirectory}/${LAYOUT.config}`);
    expect(filesWith(folders, [new X509Certificate(former).subject])).toEqual([]);
    const { superuser, administrator } = scene.credentials;
    const path = `/_plugins/_security/api/internalusers/${superuser.user}`;
    const taking = withLogin(node, { user: 'admin', password: administrator?.password ?? '' }, (api) => api('PUT', path, { password: 'Taken-by-admin-1234' }));
    await expect(taking).rejects.toMatchObject({ status: 403 });
  };
};
