// Many files in one call of the repository's program. Needs root.
import { randomBytes, randomUUID } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { jest } from '@jest/globals';
import type { BackupRepository, CommandResult, Machine } from '@holdfast/domain';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { request } from '../machines/machine.harness.js';
import { localHarness, toolsDirectory, type LocalHarness } from '../machines/machine.local-harness.js';
import { startStorage, type StorageOnDisk } from './repositories.harness.js';

const timeoutMs = 400_000;
jest.setTimeout(timeoutMs);

describe.each(['s3', 'local', 'borg'])('batches in %s', (variant) => {
  /** In a bucket, more than one group. Borg takes a second for each file. */
  const NAMES = Array.from({ length: { s3: 20, local: 6 }[variant] ?? 3 }, (_, at) => `file-${String(at).padStart(2, '0')}`);
  const clusterId = randomUUID();
  let storage: StorageOnDisk, local: LocalHarness, machine: Machine, repository: BackupRepository, program: string;

  const shell = (script: string): Promise<CommandResult> => machine.run({ argv: ['sh', '-ec', script, program], timeoutMs });
  const batch = (action: string, pairs: readonly string[], folder = 'log/'): Promise<CommandResult> =>
    machine.exec({ argv: [program, action, folder, ...pairs], timeoutMs });
  const inFolder = (folder: string, names = NAMES): string[] => names.flatMap((name) => [name, `${folder}/${name}`]);
  const linesOf = ({ stdout }: CommandResult): string[] => stdout.split('\n').slice(0, -1).sort();

  beforeAll(async () => {
    [storage, local] = await Promise.all([startStorage(variant), localHarness()]);
    machine = await local.provider.create(request([]));
    const repositories = createBackupRepositories({ toolsDirectory, workDirectory: join(machine.dataDirectory, '..', 'control plane') });
    repository = repositories.open({ ...storage.address, clusterId, key: await repositories.generateKey() });
    await repository.check();
    ({ program } = await repository.attach(machine));
    await shell('mkdir sent got');
    for (const name of NAMES) await machine.writeFile(`sent/${name}`, randomBytes(10_000));
    if (variant === 's3') await shell('truncate -s 16M sent/*');
  });
  afterAll(async () => {
    await local.destroy();
    await storage.stop();
  });

  it('stores what `pull` reads, and reads what `push` has stored', async () => {
    await shell('"$0" push log/file-01 sent/file-01');
    const pushed = await batch('push-all', inFolder('sent'));
    expect([pushed.exitCode, pushed.stderr, linesOf(pushed)]).toEqual([0, '', NAMES]);
    const pulled = await batch('pull-all', inFolder('got'));
    expect([pulled.exitCode, pulled.stderr, linesOf(pulled)]).toEqual([0, '', NAMES]);
    await shell('diff -r sent got; rm got/*; "$0" pull log/file-02 single; cmp single sent/file-02');
  });

  if (variant === 's3') {
    it('starts rclone a few times, not for each file', async () => {
      await shell(`cp "\${0%/*}/settings" settings; . ./settings
        printf '#!/bin/sh\\necho >> "%s/starts"\\nexec "%s/rclone" "$@"\\n' "$PWD" "$rclone_bin" > rclone; chmod +x rclone
        echo "rclone_bin='$PWD'" >> "\${0%/*}/settings"`);
      expect(await batch('push-all', inFolder('sent'), 'counted/')).toMatchObject({ exitCode: 0 });
      expect(await batch('pull-all', inFolder('got'), 'counted/')).toMatchObject({ exitCode: 0 });
      await shell('cp settings "${0%/*}/settings"; rm got/*');
      // The groups are smaller where /dev/shm is.
      expect((await machine.readFile('starts')).length).toBeLessThanOrEqual(2 + NAMES.length / 2);
    });
  }

  it('never replaces an object, and names only what it has stored', async () => {
    const pushed = await batch('push-all', ['new', 'sent/file-00', 'file-00', 'sent/file-01']);
    expect(pushed).toEqual({ exitCode: 3, stdout: 'new\n', stderr: expect.stringContaining('object-exists') });
    await shell('"$0" pull log/file-00 single; cmp single sent/file-00');
    expect(await batch('push-all', ['unread', 'no-file'])).toMatchObject({ exitCode: 1, stdout: '' });
    for (const pairs of [['../outside', 'sent/file-00'], ['odd']]) expect(await batch('push-all', pairs)).toMatchObject({ exitCode: 1, stdout: '' });
    expect(await repository.list('log/')).toEqual([...NAMES, 'new'].map((name) => `log/${name}`));
  });

  it('leaves no file of a missing or swapped object', async () => {
    expect(await batch('pull-all', inFolder('got', ['file-00', 'absent']))).toMatchObject({ exitCode: 4, stdout: 'file-00\n' });
    if (variant !== 'borg') {
      const raw = [...(await storage.raw(clusterId))];
      const [victim, other] = ['log/file-01', 'log/file-02'].map((name) => raw.find(([path]) => path.endsWith(name)));
      await storage.overwrite(victim?.[0] ?? '', other?.[1] ?? Buffer.alloc(0));
      expect(await batch('pull-all', inFolder('got', ['file-01']))).toEqual({ exitCode: 1, stdout: '', stderr: expect.stringContaining('object-damaged') });
    }
    expect(readdirSync(join(machine.dataDirectory, 'got'))).toEqual(['file-00']);
  });

  it('does not take a repository that is away for an empty one', () =>
    storage.whileAway(async () => {
      for (const action of ['push-all', 'pull-all']) {
        expect(await batch(action, ['away', 'sent/file-00'])).toEqual({ exitCode: 1, stdout: '', stderr: expect.stringMatching(/^repository-/) });
      }
    }));
});
