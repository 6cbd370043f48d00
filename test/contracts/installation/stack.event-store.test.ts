// The embedded event store as a part of the stack, as the unprivileged user when root runs the tests.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, chownSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pg from 'pg';
import { readConfiguration } from '@holdfast/infra/configuration';
import { REPOSITORY } from '../../../services/cli/src/context.js';
import { ensureAdminToken } from '../../../services/cli/src/system/up.js';
import { EventStorePart } from '../../../services/cli/src/stack/parts.js';
import { ownerOf } from '../../../services/cli/src/stack/service.js';
import { freePorts } from '../../support/free-ports.js';
import type { Part } from '../../../services/cli/src/stack/part.js';
import { isolatedEnvironment, stackPlaces, type StackPlaces } from '../../../services/cli/src/stack/stack-places.js';

jest.setTimeout(120_000);

let home: string;
let part: Part;
let places: StackPlaces;

beforeAll(async () => {
  home = mkdtempSync(join(tmpdir(), 'holdfast-store-'));
  chmodSync(home, 0o755);
  const [api, temporal, temporalUi, eventStore] = (await freePorts(4)) as [number, number, number, number];
  places = stackPlaces(isolatedEnvironment(home, { api, temporal, temporalUi, eventStore }), REPOSITORY);
  part = new EventStorePart(places);
});
afterAll(async () => {
  await part.kill();
  rmSync(home, { recursive: true, force: true });
});

const query = async (text: string): Promise<unknown[]> => {
  const client = new pg.Client({ connectionString: readConfiguration(places.env, REPOSITORY).eventStoreUrl });
  await client.connect();
  try {
    return (await client.query<Record<string, unknown>>(text)).rows;
  } finally {
    await client.end();
  }
};

it('names who holds its port, then starts, and is reached by what the configuration says', async () => {
  const stranger = createServer();
  await new Promise<void>((resolve) => stranger.listen(places.ports.eventStore, '127.0.0.1', resolve));
  stranger.unref();
  await expect(part.start()).rejects.toThrow(new RegExp(`node \\(pid ${process.pid}\\).*HOLDFAST_EVENT_STORE_PORT=`));
  await new Promise((resolve) => stranger.close(resolve));

  expect(await part.start()).toBe('started');
  expect(await part.start()).toBe('was-running');
  await query('create table kept (id int)');
});

it('keeps what was committed over kill -9', async () => {
  await query('insert into kept values (1)');
  const { pid } = await part.status();
  await part.kill();
  expect(await part.status()).toEqual({ name: 'event-store', state: 'stopped', address: `127.0.0.1:${places.ports.eventStore}` });
  expect(await part.start()).toBe('started');
  expect((await part.status()).pid).not.toBe(pid);
  expect(await query('select id from kept')).toEqual([{ id: 1 }]);
});

it("holds the first administrator's token, which is kept while it is known and made again when it is not", async () => {
  expect(await ensureAdminToken(places)).toBe('made');
  const file = places.configuration.tokenFile;
  expect(statSync(file).mode & 0o777).toBe(0o600);
  expect(await ensureAdminToken(places)).toBe('kept');
  await query('delete from access.api_tokens');
  expect(await ensureAdminToken(places)).toBe('made');
});

describe('the file that HOLDFAST_TOKEN_FILE names', () => {
  const REMOTE = 'hf_pat_of_another_server\n';
  /** Returns another home that uses the same database, and a token file outside it. */
  const withTokenFile = (): { file: string; other: StackPlaces } => {
    const file = join(mkdtempSync(join(home, 'user-')), 'token');
    const { databaseUrl } = readConfiguration(places.env, REPOSITORY);
    const env = { ...places.env, HOLDFAST_HOME: mkdtempSync(join(home, 'other-')), HOLDFAST_DATABASE_URL: databaseUrl, HOLDFAST_TOKEN_FILE: file };
    return { file, other: stackPlaces({ ...env, HOLDFAST_CONFIG_DIR: join(home, 'no-contexts'), DOCKER_HOST: `unix://${home}/no-docker` }, REPOSITORY) };
  };
  const holdfast = (env: NodeJS.ProcessEnv, ...argv: string[]): void => {
    execFileSync(process.execPath, [join(REPOSITORY, 'services/cli/dist/main.js'), ...argv], { env, stdio: 'pipe', timeout: 100_000 });
  };
  const reset = ({ env }: StackPlaces): void => holdfast({ ...env, HOLDFAST_DATABASE_URL: undefined }, 'reset', '--yes');

  it("is not overwritten if it holds another server's token, and does not keep the service from starting", async () => {
    const { file, other } = withTokenFile();
    writeFileSync(file, REMOTE);
    await expect(ensureAdminToken(other)).rejects.toThrow('was not replaced');
    await ensureAdminToken({ ...other, env: { ...other.env, HOLDFAST_SERVICE: 'holdfast.service' } });
    expect(readFileSync(file, 'utf8')).toBe(REMOTE);
  });

  it("survives a reset if it holds another server's token, even if it held the installation's before", async () => {
    const { file, other } = withTokenFile();
    await ensureAdminToken(other);
    writeFileSync(file, REMOTE);
    reset(other);
    expect(existsSync(file)).toBe(true);
  });

  it("is renewed, and removed by a reset, if it holds the installation's token", async () => {
    const { file, other } = withTokenFile();
    await ensureAdminToken(other);
    await query('delete from access.api_tokens');
    expect(await ensureAdminToken(other)).toBe('made');
    reset(other);
    expect(existsSync(file)).toBe(false);
  });

  it('is replaced on request, as Compose asks for at each start', async () => {
    const { file, other } = withTokenFile();
    writeFileSync(file, REMOTE);
    holdfast(other.env, 'install', '--token');
    expect(await ensureAdminToken(other)).toBe('kept');
  });
});

// Only root has rights that a link could misuse.
if (process.getuid?.() === 0) {
  describe('root, in a home that belongs to another user,', () => {
    const NOBODY = 65_534;
    /** Returns a new home of that user with these links, and a folder of root's with the file `worker.json`, to which they lead. */
    const hostileHome = (links: Record<string, string>): { theirs: string; roots: string } => {
      const [theirs, roots] = [mkdtempSync(join(home, 'theirs-')), mkdtempSync(join(home, 'roots-'))];
      writeFileSync(join(roots, 'worker.json'), 'secret-of-root');
      mkdirSync(join(theirs, 'event-store'));
      for (const [link, target] of Object.entries(links)) symlinkSync(join(roots, target), join(theirs, link));
      chownSync(theirs, NOBODY, NOBODY);
      return { theirs, roots };
    };
    const holdfast = (theirs: string, ...argv: string[]) => holdfastWith({}, theirs, ...argv);
    const holdfastWith = (changes: NodeJS.ProcessEnv, theirs: string, ...argv: string[]) => {
      const env = { ...places.env, HOLDFAST_HOME: theirs, HOLDFAST_TOOLS: join(theirs, 'tools'), HOLDFAST_DATABASE_URL: readConfiguration(places.env, REPOSITORY).databaseUrl };
      return spawnSync(process.execPath, [join(REPOSITORY, 'services/cli/dist/main.js'), ...argv], { env: { ...env, DOCKER_HOST: `unix://${home}/no-docker`, ...changes }, encoding: 'utf8', timeout: 100_000 });
    };

    it('writes the token through no link, and leaves it to that user', () => {
      const { theirs, roots } = hostileHome({ 'admin-token.new': 'worker.json' });
      expect(holdfast(theirs, 'install', '--token')).toMatchObject({ status: 0 });
      expect([readFileSync(join(roots, 'worker.json'), 'utf8'), statSync(join(theirs, 'admin-token')).uid]).toEqual(['secret-of-root', NOBODY]);
    });

    it("takes no file of its own for the database's password", () => {
      const { theirs } = hostileHome({ 'event-store/password': 'worker.json' });
      expect(() => readConfiguration({ HOLDFAST_HOME: theirs }, REPOSITORY)).toThrow('EACCES');
    });

    it('starts no part, and removes nothing of its own when it stops them', () => {
      const { theirs, roots } = hostileHome({ run: '.', log: '.' });
      expect(holdfast(theirs, 'up').stderr).toContain('runuser -u nobody');
      holdfast(theirs, 'down');
      expect(readdirSync(roots)).toEqual(['worker.json']);
    });

    it('writes no key and no backup through a link, and restores nothing there', () => {
      const { theirs, roots } = hostileHome({ keys: '.', run: '.', 'worker-host': 'worker.json' });
      mkdirSync(join(roots, 'backup'));
      const withTools = (...argv: string[]) => holdfastWith({ HOLDFAST_TOOLS: places.tools }, theirs, ...argv);
      withTools('doctor');
      withTools('control-plane', 'backup', '--to', theirs, '--recipient', 'age1wrong');
      expect(readdirSync(roots)).toEqual(['backup', 'worker.json']);
      expect(withTools('recover', '--discard').stderr).toContain('runuser -u nobody');
    });

    it('resets it, and removes nothing that a link leads to', () => {
      const { theirs, roots } = hostileHome({ local: '.', run: '.' });
      mkdirSync(join(roots, 'machines/cl-1-n1'), { recursive: true });
      holdfast(theirs, 'reset', '--yes');
      expect([readdirSync(roots), readdirSync(join(roots, 'machines'))]).toEqual([['machines', 'worker.json'], ['cl-1-n1']]);
      const plain = hostileHome({}).theirs;
      expect([holdfast(plain, 'reset', '--yes').status, existsSync(join(plain, 'event-store'))]).toEqual([0, false]);
    });

    it('installs no service that runs as root because a link leads to a folder of root', () => {
      expect(ownerOf(hostileHome({ keys: '.' }).theirs)).toBe('nobody');
    });
  });

  it("root, in its own home, follows no link in the folder of the event store, which belongs to the servers' user", async () => {
    const [own, roots] = [mkdtempSync(join(home, 'own-')), mkdtempSync(join(home, 'roots-'))];
    chmodSync(own, 0o755);
    const other = new EventStorePart(stackPlaces({ ...places.env, HOLDFAST_HOME: own }, REPOSITORY));
    writeFileSync(join(roots, 'secret'), 'secret-of-root');
    mkdirSync(join(own, 'event-store'));
    chownSync(join(own, 'event-store'), 65_534, 65_534);
    symlinkSync(join(roots, 'secret'), join(own, 'event-store/password'));
    await part.stop();
    try {
      await expect(other.start()).rejects.toThrow();
      expect(statSync(join(roots, 'secret')).uid).toBe(0);
      expect(() => readConfiguration({ HOLDFAST_HOME: own }, REPOSITORY)).toThrow('is a link');
    } finally {
      await other.kill();
      await part.start();
    }
  });
}

it('stops in good order', async () => {
  expect(await part.stop()).toBe('stopped');
  expect(await part.stop()).toBe('was-stopped');
});
