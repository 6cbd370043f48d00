import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { never } from './engine.harness.js';
import { expectGroupOf, expectWhole, type GroupContext, LEAVE_MS, look, TEST_TIMEOUT_MS, third, whileWriting, write } from './multi-primary-engine.contract-context.js';
import { encrypting } from './multi-primary-engine.contract-encryption.js';
import { leading } from './multi-primary-engine.contract-endpoint.js';
import { beingKilled, losingPower, losingQuorum, restarting } from './multi-primary-engine.contract-failing.js';
import { deployGroup, type MakeGroupHarness } from './multi-primary-engine.harness.js';
import { installWithCertificate } from './node-identity.js';

/**
 * What every driver of a group whose members all take writes does, on real servers.
 *
 * @param specifics what only this engine does, with the group as the contract leaves it
 */
export const multiPrimaryEngineContract = (
  name: string,
  make: MakeGroupHarness,
  specifics: (context: GroupContext) => void = () => undefined,
  { hasSockets = true } = {},
): void => {
  describe(`${name} as a group of members that all take writes`, () => {
    const context = {} as GroupContext;
    beforeAll(async () => {
      context.harness = await make();
      context.members = await deployGroup(context.harness, ['a', 'b', 'c']);
      context.written = [];
    }, TEST_TIMEOUT_MS);
    afterAll(() => context.harness.destroy(), TEST_TIMEOUT_MS);

    serving(context);
    configuring(context);
    if (hasSockets) encrypting(context);
    growing(context);
    shrinking(context);
    if (hasSockets) leading(context);
    restarting(context);
    losingQuorum(context);
    losingPower(context);
    beingKilled(context);
    specifics(context);
  });
};

const configuring = (context: GroupContext): void => {
  it(
    'takes a parameter over on each member, and keeps it over a restart',
    async () => {
      const { harness: { engine, credentials, parameter }, members } = context;
      const set = (node: EngineNode, value: string | null): Promise<unknown> => engine.configure(node, { parameters: { [parameter.name]: value } }, credentials);
      const [before] = await Promise.all(members.map((node) => parameter.read(node)));
      for (const node of [...members, ...members]) expect(await set(node, parameter.value)).toEqual({ restartNeeded: [], changedPasswords: [] });
      const last = members.at(-1) as EngineNode;
      await engine.leaveGroup(last, credentials, LEAVE_MS);
      await engine.joinGroup(last, members, credentials, never());
      for (const node of members) expect(await parameter.read(node)).toBe(parameter.value);
      await expect(engine.configure(last, { parameters: { read_only: '1' } }, credentials)).rejects.toMatchObject({ name: 'ParameterRefused' });
      for (const node of members) await set(node, null);
      for (const node of members) expect(await parameter.read(node)).toBe(before);
      await write(context, last);
      await expectWhole(context, members);
    },
    TEST_TIMEOUT_MS,
  );
};

const serving = (context: GroupContext): void => {
  it(
    'takes writes at every member, and has on each what was written to any',
    async () => {
      for (const node of context.members) await write(context, node);
      await expectWhole(context, context.members);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'answers the same when every step is repeated, and begins no second group',
    async () => {
      const { harness, members } = context;
      const { engine, credentials } = harness;
      const [first, ...others] = third(context);
      await whileWriting(context, members, async () => {
        await engine.install(first);
        await engine.bootstrapGroup(first, members, credentials);
        for (const node of others) await engine.joinGroup(node, members, credentials, never());
        for (const node of members) await engine.rememberMembers(node, members, credentials);
        await engine.startGroup(members, credentials, never());
      });
      const stranger = await harness.createNode('stranger');
      await expect(engine.bootstrapGroup(stranger, [...members, stranger], credentials)).rejects.toThrow(stranger.name);
      expect(await look(context, stranger)).toMatchObject({ reachable: false, problem: expect.stringContaining(stranger.name) });
      await expectWhole(context, members);
    },
    TEST_TIMEOUT_MS,
  );
};

const growing = (context: GroupContext): void => {
  it(
    'adds a member that has all earlier data, while clients write to the others, also when a first try was ended in its middle',
    async () => {
      const { harness, members } = context;
      const { engine, credentials } = harness;
      const added = await harness.createNode('d');
      const all = [...members, added];
      await installWithCertificate(engine, added);
      await whileWriting(context, members, async () => {
        for (const node of members) await engine.rememberMembers(node, all, credentials);
        const cancel = new AbortController();
        const first = engine.joinGroup(added, all, credentials, cancel.signal);
        setTimeout(() => cancel.abort(new Error('enough')), harness.midJoinMs);
        await expect(first).rejects.toThrow();
        await engine.joinGroup(added, all, credentials, never());
        await engine.joinGroup(added, all, credentials, never());
      });
      context.members = all;
      await write(context, added);
      await expectWhole(context, all);
    },
    TEST_TIMEOUT_MS,
  );
};

const shrinking = (context: GroupContext): void => {
  it(
    'lets a member leave while clients write to the others, and come back with what it has',
    async () => {
      const { harness, members } = context;
      const { engine, credentials } = harness;
      const leaving = members.at(-1) as EngineNode;
      const rest = members.slice(0, -1);
      await whileWriting(context, rest, async () => {
        await engine.leaveGroup(leaving, credentials, LEAVE_MS);
        await engine.leaveGroup(leaving, credentials, LEAVE_MS);
        await expectGroupOf(context, rest);
      });
      expect(await look(context, leaving)).toMatchObject({ reachable: false, problem: expect.stringContaining(leaving.name) });
      await engine.joinGroup(leaving, members, credentials, never());
      await expectWhole(context, members);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'keeps no trace of a member that is removed, whichever it is',
    async () => {
      const { harness } = context;
      const { engine, credentials } = harness;
      // The one that began the group.
      const [gone, ...rest] = context.members as [EngineNode, ...EngineNode[]];
      await whileWriting(context, rest, async () => {
        await engine.leaveGroup(gone, credentials, LEAVE_MS);
        for (const node of rest) await engine.rememberMembers(node, rest, credentials);
        for (const node of rest) await engine.rememberMembers(node, rest, credentials);
      });
      context.members = rest;
      await expectWhole(context, rest);
      for (const node of rest) await holdsSoon(async () => expect(await harness.tracesOf(gone, node)).toEqual([]));
    },
    TEST_TIMEOUT_MS,
  );
};
