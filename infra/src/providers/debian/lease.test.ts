// The rules of scripts/lease.pl, on a clock that only the test moves. test/machines/firewall.contract.ts shows that a kernel enforces them.
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { on, once } from 'node:events';
import { rmSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import type { LeaseGrant } from '@holdfast/domain';
import { LEASE_PORT, LEASE_TIMES } from './debian-leases.js';
import { ADDRESS, HOLDS, leaseMachine, leasesOn } from './lease-scene.test-support.js';
import { until, type ScratchMachine, type Started } from './scratch-machine.test-support.js';

jest.setTimeout(60_000);

let machine: ScratchMachine;
let socket: Socket;
beforeEach(() => {
  machine = leaseMachine();
  socket = createSocket('udp4');
});
afterEach(async () => {
  await machine.remove();
  await once(socket.close(), 'close');
});

const leases = (token?: bigint) => leasesOn(machine, token);

/** Unsigned packets name a grant by the first part of its key. lease-signing.test.ts has the signed ones. */
const grant = async (nodeId: string) => (await leases().grant(nodeId)).replace(/_.*/, '');

describe('the grantor', () => {
  let grantor: Started;
  let key: string;
  beforeEach(async () => {
    await once(socket.bind(0, ADDRESS), 'listening');
    grantor = machine.start('lease.pl', 'grantor', ADDRESS);
    key = await grant('n1');
  });

  const ask = async (question: string) => {
    socket.send(question, LEASE_PORT, ADDRESS);
    return String((await once(socket, 'message'))[0]);
  };
  const renew = async (withKey: string) => {
    await ask(`lease ${withKey} a nothing`);
    return ask(`lease ${withKey} b a`);
  };

  it('grants only to a node that has just heard one of its answers', async () => {
    machine.setClock(110);
    expect([await ask(`lease ${key} a nothing`), await ask(`lease ${key} b`), await ask('look x c')]).toEqual(['again a', 'again b', '10000 c']);
    expect([await ask(`lease ${key} d a`), await ask('look x e')]).toEqual(['yes d', '0 e']);
    machine.setClock(111);
    expect(await ask(`lease ${key} f d`)).toBe('again f');
  });

  it('grants to one node at a time, whose key stays', async () => {
    expect([await grant('n1'), await renew(key), await renew('other')]).toEqual([key, 'yes b', 'no b']);
    const next = await grant('n2');
    expect([await renew(key), await renew(next)]).toEqual(['no b', 'yes b']);
  });

  it('does not end the leases of a primary that still gets them', async () => {
    machine.setClock(110);
    await renew(key);
    machine.setClock(111);
    await expect(leases().end(1_001)).rejects.toMatchObject({ name: 'LeaseHeld' });
    expect(await renew(key)).toBe('yes b');
  });

  it('grants nothing after the end, and counts the wait from its last grant', async () => {
    machine.setClock(110);
    await renew(key);
    machine.setClock(111);
    expect([await leases().end(1_000), await renew(key), await leases().end(5_000)]).toEqual([LEASE_TIMES.waitMs - 1_000, 'no b', LEASE_TIMES.waitMs - 1_000]);
    machine.setClock(120);
    expect(await leases().end(0)).toBe(0);
  });

  it('after a boot, remembers the end, and assumes that it has just granted', async () => {
    await leases().end(0);
    grantor.child.kill('SIGKILL');
    await grantor.ended;
    rmSync(`${machine.root}/run/holdfast-lease`, { recursive: true });
    machine.setClock(20);
    machine.start('lease.pl', 'grantor', ADDRESS);
    await leases().serve();
    expect([await renew(key), await leases().end(0)]).toEqual(['no b', LEASE_TIMES.waitMs]);
  });

  it('does not report an end that it cannot save', async () => {
    machine.write('/var/lib/holdfast/lease/grants.new/obstacle', '');
    await expect(leases().end(0)).rejects.toMatchObject({ name: 'CommandFailed' });
  });
});

describe("the primary's machine", () => {
  beforeEach(() => once(socket.bind(LEASE_PORT, ADDRESS), 'listening'));

  const nonceOf = (question: Buffer) => String(question).split(' ')[2];
  const answerAll = (word: string) => socket.on('message', (question, from) => socket.send(`${word} ${nonceOf(question)}`, from.port, from.address));
  /** Stands in for the holder, which reports its count of leases. With fewer than two, time passes once the gate is loaded. */
  const requireLease = (token: bigint, ports = [5432], count = 2, second?: LeaseGrant) => {
    let now = 100;
    const holder = setInterval(() => {
      if (count < 2 && machine.read('/gate')) machine.setClock((now += 0.25));
      machine.write('/run/holdfast-lease/held', `${count} ${now}`);
    }, 10);
    return leases(token)
      .require('key', ADDRESS, ports, second)
      .finally(() => clearInterval(holder));
  };

  it('starts the timer before it asks, opens a slot only for a yes to that question, and leaves the valid slot alone', async () => {
    machine.write(HOLDS, `key ${ADDRESS} 5432\n`);
    const questions = on(socket, 'message');
    const { said } = machine.start('lease.pl', 'holder');
    const arming = (slot: string) => `flush yes_${slot}, flush timer_${slot}, fill timer_${slot} ${LEASE_TIMES.leaseMs / 1000}`;
    const expected: string[] = [];
    const round = async (before: string[], ...answers: string[]) => {
      const [question, from] = (await questions.next()).value as [Buffer, RemoteInfo];
      expected.push(...before);
      await until(() => said.stdout.split('\n').length > expected.length);
      expect(said.stdout.trim().split('\n')).toEqual(expected);
      for (const answer of answers) socket.send(answer.replace('NONCE', nonceOf(question)), from.port, from.address);
      return question;
    };
    const first = await round([arming('b')], 'again NONCE');
    const second = await round([], 'yes NONCE');
    expect(String(second).split(' ')[3]).toBe(nonceOf(first));
    await round(['fill yes_b', arming('a')], `yes ${nonceOf(second)}`, 'no NONCE');
    await round([arming('a')]);
  });

  describe('with a second grantor', () => {
    const SECOND = ADDRESS.replace(/\.\d+/, `.${64 + (process.pid >> 16)}`);
    let other: Socket;
    beforeEach(() => once((other = createSocket('udp4')).bind(LEASE_PORT, SECOND), 'listening'));
    afterEach(() => once(other.close(), 'close'));

    it.each([0, 1])('renews at the yes of grantor %i without waiting for the other, whose yes opens no further slot', async (quick) => {
      machine.write(HOLDS, `key0 ${ADDRESS} 5432 key1 ${SECOND}\n`);
      const grantors = [socket, other].map((own) => ({ own, questions: on(own, 'message') }));
      const { said } = machine.start('lease.pl', 'holder');
      const answer = async (at: number, word: string) => {
        const [question, from] = (await grantors[at]!.questions.next()).value as [Buffer, RemoteInfo];
        grantors[at]!.own.send(`${word} ${nonceOf(question)}`, from.port, from.address);
        return question;
      };
      const first = await answer(quick, 'yes');
      await until(() => said.stdout.includes('fill yes_b'));
      await answer(1 - quick, 'yes');
      expect(String(await answer(quick, 'no'))).toMatch(new RegExp(`^lease key${quick} \\w+ ${nonceOf(first)}$`));
      await until(() => said.stdout.includes('fill timer_a'));
      expect(said.stdout.match(/fill yes_./g)).toEqual(['fill yes_b']);
      await answer(1 - quick, 'yes');
      await until(() => said.stdout.includes('fill yes_a'));
    });

    it('saves it after the words that earlier versions read, and adds it under no token that is settled', async () => {
      answerAll('yes');
      other.on('message', (question, from) => other.send(`no ${nonceOf(question)}`, from.port, from.address));
      await requireLease(7n);
      const second = { key: 'other', address: SECOND };
      await expect(requireLease(7n, [5432], 2, second)).rejects.toMatchObject({ code: 'stale-fencing-token' });
      await expect(requireLease(8n, [5432], 2, { ...second, key: 'a b' })).rejects.toThrow('no valid key');
      await requireLease(8n, [5432], 2, second);
      expect(machine.read(HOLDS)).toBe(`key ${ADDRESS} 5432 other ${SECOND}\n`);
    });
  });

  it('loads a closed gate before a server starts, and fails if it cannot', async () => {
    machine.write(HOLDS, `key ${ADDRESS} 5432,6432\n`);
    expect(await machine.start('lease.pl', 'gate').ended).toMatchObject({ code: 0 });
    expect(machine.read('/gate')).toMatch(/tcp sport \{ 5432,6432 \} goto without_lease.*without_lease drop\n$/);
    machine.standIn('nft', 'exit 1');
    expect((await machine.start('lease.pl', 'gate').ended).code).not.toBe(0);
  });

  it('does not shut in a server that would get no lease', async () => {
    answerAll('no');
    await expect(requireLease(7n)).rejects.toMatchObject({ name: 'LeaseNotGranted' });
    expect([machine.read(HOLDS), machine.read('/gate')]).toEqual([undefined, undefined]);
  });

  it('confirms a requirement only after two leases, and lets the same token waive one that is not confirmed', async () => {
    answerAll('yes');
    await expect(requireLease(7n, [5432], 1)).rejects.toMatchObject({ name: 'LeaseNotGranted' });
    await leases(7n).waive();
    expect([machine.read(HOLDS), machine.read('/gate')]).toEqual([undefined, undefined]);
  });

  it('keeps a confirmed requirement until a higher token, and does not open the gate for a repeated one', async () => {
    answerAll('yes');
    await requireLease(7n);
    expect(machine.read('/etc/systemd/system/holdfast-.service.d/lease.conf')).toContain('lease.pl gate');
    await requireLease(7n);
    expect(machine.read('/calls')?.match(/^nft add/gm)).toHaveLength(1);
    const refusal = { code: 'stale-fencing-token', highestToken: 7 };
    await expect(requireLease(7n, [6432])).rejects.toMatchObject(refusal);
    await expect(leases(7n).waive()).rejects.toMatchObject(refusal);
    expect(machine.read(HOLDS)).toBe(`key ${ADDRESS} 5432\n`);
    await leases(8n).waive();
    expect([machine.read(HOLDS), machine.read('/gate')]).toEqual([undefined, undefined]);
  });
});
