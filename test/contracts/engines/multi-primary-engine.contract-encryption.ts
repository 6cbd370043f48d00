import { expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { withImpostor } from './engine.contract-encryption.js';
import { never } from './engine.harness.js';
import { greetAs } from './mysql/engine-mysql.harness.js';
import { expectWhole, type GroupContext, LEAVE_MS, look, TEST_TIMEOUT_MS, third, whileWriting, write } from './multi-primary-engine.contract-context.js';
import { deployGroup } from './multi-primary-engine.harness.js';
import { identityFor } from './node-identity.js';

/** Gives each member a new certificate, and asks it for that from then on. */
const renew = async ({ harness: { engine, credentials }, members }: GroupContext, isForeign = false): Promise<void> => {
  for (const node of members) {
    const identity = await identityFor(node, { isForeign });
    expect(await engine.certify?.(node, identity, credentials)).toBe(true);
    Object.assign(node, { authority: identity.authority, onlyEncrypted: true });
  }
};

export const encrypting = (context: GroupContext): void => {
  it('sends no password to a program without the certificate, and takes new certificates while clients write', async () => {
    const { engine, credentials } = context.harness;
    const [first, second, away] = third(context);
    await write(context, first);
    await engine.leaveGroup(away, credentials, LEAVE_MS);
    for (const identity of [undefined, await identityFor(away, { isForeign: true })]) {
      const heard = await withImpostor(away, (socket) => greetAs(socket, identity !== undefined), identity, () => expect(look(context, away)).rejects.toMatchObject({ name: 'ServerNotProven' }));
      expect(heard).not.toContain(credentials.superuser.user);
    }
    await whileWriting(context, [first, second], async () => {
      // Under another authority the former certificates are as useless as expired ones: the member gets in only if nothing depends on them.
      await renew(context, true);
      await engine.joinGroup(away, context.members, credentials, never());
    });
    // A member that is cut off takes one, too.
    await context.harness.stepOut(away);
    await renew(context);
    await context.harness.stepIn(away);
    await expectWhole(context, context.members);
  }, TEST_TIMEOUT_MS);

  it('gives first certificates to a group that began in clear, or leaves it as it is', async () => {
    const { harness } = context;
    const { engine, credentials, switchesToTls } = harness;
    const members = await deployGroup(harness, switchesToTls ? ['old-1', 'old-2'] : ['old-1'], true);
    const [first, second] = members as [EngineNode, EngineNode];
    const old: GroupContext = { harness, members, written: [] };
    await write(old, first);
    await whileWriting(old, [first], async () => {
      if (!switchesToTls) return expect(await engine.certify?.(first, await identityFor(first), credentials)).toBe(false);
      await renew(old);
      await engine.leaveGroup(second, credentials, LEAVE_MS);
      await engine.joinGroup(second, members, credentials, never());
    });
    await expectWhole(old, members);
    for (const node of members) await harness.cutPower(node);
  }, TEST_TIMEOUT_MS);
};
