// The signed packets of scripts/lease.pl, on a clock that only the test moves. test/machines/endpoint-on-nodes.lease-upgrade.ts mixes releases.
import { createHmac } from 'node:crypto';
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { on, once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { LEASE_PORT, LEASE_TIMES } from './debian-leases.js';
import { LeaseProbe } from './lease-probe.js';
import { ADDRESS, HOLDS, leaseMachine, leasesOn } from './lease-scene.test-support.js';
import { until, type ScratchMachine, type Started } from './scratch-machine.test-support.js';

const SECRETS = '/var/lib/holdfast/lease/secrets';
const OTHER_SECRET = 'f'.repeat(64);

const signed = (secret: string, text: string) => `${text} ${createHmac('sha256', secret).update(text).digest('hex').slice(0, 32)}`;
const wordsOf = (packet: Buffer | string | undefined) => String(packet).split(' ');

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
const leases = () => leasesOn(machine);

describe('the grantor', () => {
  let grantor: Started;
  let [key, secret] = ['', ''];
  beforeEach(async () => {
    await once(socket.bind(0, ADDRESS), 'listening');
    grantor = machine.start('lease.pl', 'grantor', ADDRESS);
    [key = '', secret = ''] = (await leases().grant('n1')).split('_');
    machine.setClock(110);
  });

  /** Returns undefined if the packet is ignored: the grantor answers in order, and always answers a look. */
  const ask = async (packet: string): Promise<string | undefined> => {
    const [messages, answers] = [on(socket, 'message'), [] as string[]];
    for (const each of [packet, 'look x last']) socket.send(each, LEASE_PORT, ADDRESS);
    for await (const [message] of messages) {
      if (String(message).endsWith(' last')) break;
      answers.push(String(message));
    }
    return answers[0];
  };
  const request = (nonce: string, challenge = 'nothing', verb = 'renew') => signed(secret, `${verb} ${key} ${nonce} ${challenge}`);
  const challenge = async (verb?: string) => wordsOf(await ask(request('a', 'nothing', verb)))[2];
  const renew = async (verb?: string) => wordsOf(await ask(request('b', await challenge(verb), verb)))[0];
  const renewUnsigned = async () => ask(`lease ${key} a nothing`).then(() => ask(`lease ${key} b a`));
  const restart = async () => {
    grantor.child.kill('SIGKILL');
    await grantor.ended;
    grantor = machine.start('lease.pl', 'grantor', ADDRESS);
    await leases().serve();
  };

  it('grants only to a node that has just heard one of its answers, and signs the nonce', async () => {
    const first = await challenge();
    expect(await leases().grantedMsAgo()).toBe(10_000);
    const answer = await ask(request('b', first));
    const next = wordsOf(answer)[2];
    expect([answer, await leases().grantedMsAgo()]).toEqual([signed(secret, `yes b ${next}`), 0]);
    expect(await ask(request('c', first))).toBe(signed(secret, `again c ${next}`));
    machine.setClock(111);
    expect([await ask(request('d', next)), await leases().grantedMsAgo()]).toEqual([expect.stringMatching(/^again d /), 1_000]);
  });

  it('ignores forged requests, which leave the challenge good', async () => {
    const open = await challenge();
    const right = request('b', open);
    const forged = [
      signed(OTHER_SECRET, `renew ${key} b ${open}`),
      signed(key, `renew ${key} b ${open}`),
      signed(secret, `renew other b ${open}`),
      right.replace(' b ', ' c '),
      right.replace('renew', 'try'),
      right.slice(0, -1),
      `${right}\n`,
    ];
    for (const packet of forged) expect([packet, await ask(packet)]).toEqual([packet, undefined]);
    expect([await leases().grantedMsAgo(), await ask(right)]).toEqual([10_000, expect.stringMatching(/^yes b /)]);
  });

  it('counts no replayed request as a renewal, also after a restart, so that a failover goes ahead', async () => {
    const first = request('b', await challenge());
    const second = request('c', wordsOf(await ask(first))[2]);
    const answer = await ask(second);
    machine.setClock(110.5);
    expect([await ask(second), await ask(first)]).toEqual([answer, expect.stringMatching(/^again b /)]);
    await restart();
    for (const packet of [first, second]) expect(await ask(packet)).toMatch(/^again /);
    expect(await leases().end(500)).toBe(LEASE_TIMES.waitMs - 500);
  });

  it('grants nothing after the end, and keeps the secret of a node until it grants to another', async () => {
    expect(await renew()).toBe('yes');
    await expect(leases().end(1)).rejects.toMatchObject({ name: 'LeaseHeld' });
    await leases().end(0);
    expect([await renew(), await leases().grant('n1'), await renew()]).toEqual(['no', `${key}_${secret}`, 'yes']);
    expect(await leases().grant('n2')).not.toContain(secret);
    expect(await ask(request('a'))).toBeUndefined();
  });

  it('accepts a next secret beside the present one, until that is retired', async () => {
    const [former, next = ''] = [secret, await leases().prepareKey()];
    expect([await leases().prepareKey(), await leases().grant('n1'), await renew()]).toEqual([next, next, 'yes']);
    await leases().retireKeys(`${key}_${former}`);
    await restart();
    expect(await renew()).toBe('yes');
    [, secret = ''] = next.split('_');
    const answer = await ask(request('b', await challenge()));
    expect(answer).toBe(signed(secret, `yes b ${wordsOf(answer)[2]}`));
    for (const given of [next, next]) await leases().retireKeys(given);
    expect([await renew(), await ask(signed(former, `renew ${key} z nothing`)), await leases().grant('n1')]).toEqual(['yes', undefined, next]);
  });

  it('signs its answer to a watcher, who finds a replaced key by itself', async () => {
    const [name, watching = ''] = (await leases().watchKey())!.split('_');
    expect(await ask(signed(watching, `look ${name} a`))).toBe(signed(watching, '10000 a'));
    expect(await ask(signed(OTHER_SECRET, `look ${name} a`))).toBe('10000 a');
    const keys: unknown[] = [];
    const probe = new LeaseProbe(ADDRESS, () =>
      leases()
        .watchKey()
        .then((read) => (keys.push(read), read)),
    );
    await probe.look();
    await until(() => keys.length === 1);
    expect(await probe.look()).toBe(10_000);
    await leases().prepareKey();
    while ((await probe.look()) === undefined);
    probe.close();
    expect([keys[0], new Set(keys).size]).toEqual([`${name}_${watching}`, 2]);
  });

  it('filters its port once that is flooded, and follows a new grant', async () => {
    const passes = (name: string) => machine.read('/run/holdfast-lease/filter')?.includes(Buffer.from(name.slice(0, 16)).toString('hex')) === true;
    await renew();
    expect(machine.read('/calls')).not.toContain('nft');
    for (let sent = 0; sent < 100; sent += 1) await ask('noise');
    await until(() => passes(key));
    const other = await leases().grant('n2');
    machine.setClock(111);
    await ask('noise');
    await until(() => passes(other));
  });

  it('gives another node neither secret of an unfinished rotation', async () => {
    const [, next = ''] = (await leases().prepareKey())!.split('_');
    const other = await leases().grant('n2');
    expect([other.includes(next), other.includes(secret)]).toEqual([false, false]);
    secret = next;
    expect(await ask(request('a'))).toBeUndefined();
  });

  it('grants nothing under a secret whose grant an earlier version has replaced', async () => {
    machine.write('/var/lib/holdfast/lease/grants', `other n2 ${ADDRESS} yes\n`);
    expect([await renew(), await leases().grantedMsAgo()]).toEqual(['no', 10_000]);
  });

  it('serves an unsigned holder until a holder has signed, and then never again', async () => {
    expect([await renew('try'), await renewUnsigned()]).toEqual(['yes', 'yes b']);
    expect([await renew(), await renewUnsigned()]).toEqual(['yes', 'no b']);
    await restart();
    await leases().grant('n1');
    expect(await renewUnsigned()).toBe('no b');
  });

  it('goes on granting if it cannot save that a holder signs', async () => {
    mkdirSync(`${machine.root}/var/lib/holdfast/lease/signed`);
    expect([await renew(), await renewUnsigned()]).toEqual(['yes', 'no b']);
    await until(() => grantor.said.stderr.includes('signed cannot be written'));
  });

  it('is restarted by the next call if a call fails after it has changed the program', async () => {
    machine.write('/etc/systemd/system/holdfast-grantor.service.d/program.conf', 'of another version');
    machine.standIn('systemctl', 'exit 1');
    await expect(leases().grant('n1')).rejects.toMatchObject({ name: 'CommandFailed' });
    machine.standIn('systemctl', '');
    machine.write('/calls', '');
    await leases().grant('n1');
    await leases().grant('n1');
    expect(machine.read('/calls')?.match(/\w*start/g)).toEqual(['restart', 'start']);
  });
});

describe('a watcher', () => {
  beforeEach(() => once(socket.bind(LEASE_PORT, ADDRESS), 'listening'));

  it('takes no unsigned, forged or replayed answer once it has the key, also when that cannot be read again', async () => {
    const secret = 'a'.repeat(64);
    socket.on('message', (request, from) => {
      const nonce = wordsOf(request)[2];
      for (const packet of [`1 ${nonce}`, signed(OTHER_SECRET, `2 ${nonce}`), signed(secret, '3 earlier'), signed(secret, `4 ${nonce}`)])
        socket.send(packet, from.port, from.address);
    });
    let reads = 0;
    const probe = new LeaseProbe(ADDRESS, () => (reads++ === 0 ? Promise.resolve(`name_${secret}`) : Promise.reject(new Error('SSH is blocked.'))));
    await probe.look();
    const answers = new Set();
    while (reads < 2) answers.add(await probe.look());
    answers.add(await probe.look());
    probe.close();
    expect([...answers]).toEqual([4]);
  });

  it('gets no key for a lease server of an earlier version', async () => {
    socket.on('message', (request, from) => socket.send(`7 ${wordsOf(request)[2]}`, from.port, from.address));
    machine.write('/var/lib/holdfast/lease/watch', `${'0'.repeat(16)} ${OTHER_SECRET}\n`);
    expect(await leases().watchKey()).toBeUndefined();
  });
});

describe("the primary's machine", () => {
  const SECRET = 'a'.repeat(64);
  const CHALLENGE = '0123456789abcdef';
  beforeEach(() => once(socket.bind(LEASE_PORT, ADDRESS), 'listening'));

  it('signs its requests, and opens no slot for a forged, unsigned, replayed or reflected yes', async () => {
    machine.write(HOLDS, `key ${ADDRESS} 5432\n`);
    machine.write(SECRETS, `key ${SECRET}\n`);
    const requests = on(socket, 'message');
    const { said } = machine.start('lease.pl', 'holder');
    const answer = async (challenge: string, answers: (nonce: string, request: string) => string[]) => {
      const [request, from] = (await requests.next()).value as [Buffer, RemoteInfo];
      const nonce = wordsOf(request)[2] ?? '';
      expect(String(request)).toBe(signed(SECRET, `renew key ${nonce} ${challenge}`));
      for (const packet of answers(nonce, String(request))) socket.send(packet, from.port, from.address);
    };
    let earlier = '';
    await answer('nothing', (nonce) => [(earlier = signed(SECRET, `yes ${nonce} ${CHALLENGE}`))]);
    await answer(CHALLENGE, (nonce, request) => {
      const no = signed(SECRET, `no ${nonce} ${'1'.repeat(16)}`);
      const moved = earlier.replace(/ \w+/, ` ${nonce}`);
      return [`yes ${nonce}`, signed(OTHER_SECRET, `yes ${nonce} ${CHALLENGE}`), earlier, moved, no.replace('no', 'yes'), request, no];
    });
    await answer('1'.repeat(16), () => []);
    await until(() => said.stdout.match(/fill timer_/g)?.length === 3);
    expect(said.stdout.match(/fill yes_./g)).toEqual(['fill yes_b']);
  });

  const answerAll = (secret: string) =>
    socket.on('message', (request, from) => socket.send(signed(secret, `yes ${wordsOf(request)[2]} ${CHALLENGE}`), from.port, from.address));
  /** Stands in for the holder, which reports two leases. */
  const requireLease = (key: string) => {
    const holder = setInterval(() => machine.write('/run/holdfast-lease/held', '2 100'), 10);
    return leases()
      .require(key, ADDRESS, [5432])
      .finally(() => clearInterval(holder));
  };

  it('gives a running requirement its secret by restarting the holder, without opening the gate', async () => {
    socket.once('message', (request, from) => socket.send(`yes ${wordsOf(request)[2]}`, from.port, from.address));
    await requireLease('key');
    answerAll(SECRET);
    machine.write('/calls', '');
    for (const key of [`key_${SECRET}`, `key_${SECRET}`, 'key']) await requireLease(key);
    expect([machine.read(HOLDS), machine.read(SECRETS)]).toEqual([`key ${ADDRESS} 5432\n`, `key ${SECRET}\n`]);
    expect(machine.read('/calls')?.match(/nft add|\w*start/g)).toEqual(['restart', 'start', 'start']);
  });

  it('keeps the secrets of the latest keys only', async () => {
    answerAll(SECRET);
    const lines = Array.from({ length: 16 }, (_, at) => `key${at} ${OTHER_SECRET}\n`);
    machine.write(SECRETS, lines.join(''));
    await requireLease(`key_${SECRET}`);
    expect(machine.read(SECRETS)).toBe([`key ${SECRET}\n`, ...lines.slice(0, 15)].join(''));
  });

  it('takes no secret that the grantor does not confirm', async () => {
    let now = 100;
    answerAll(OTHER_SECRET);
    const clock = setInterval(() => machine.setClock((now += 1)), 10);
    await expect(requireLease(`key_${SECRET}`).finally(() => clearInterval(clock))).rejects.toMatchObject({ name: 'LeaseNotGranted' });
    expect([machine.read(HOLDS), machine.read(SECRETS), machine.read('/gate')]).toEqual([undefined, undefined, undefined]);
  });
});
