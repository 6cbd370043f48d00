import { expect } from '@jest/globals';
import { FILES } from '../../../engines/src/clickhouse/layout.js';
import { sqlOn } from '../../../engines/src/clickhouse/sql.js';
import { filesWith, type FurtherSecrets } from '../internal-passwords.js';

/** The secret of the shards. That they still reach each other shows that all have loaded the new one. */
export const furtherSecrets: FurtherSecrets = async (scene) => {
  const [, former = ''] = /<secret>(\w+)</.exec(await scene.member().machine.readFile(FILES.members)) ?? [];
  const folders = scene.members.map(({ machine }) => machine.dataDirectory);
  expect(filesWith(folders, [former])).not.toEqual([]);
  const sendInBackground = async (): Promise<void> => {
    const sql = sqlOn(scene.member(), scene);
    await sql.run('INSERT INTO app.kept SETTINGS distributed_foreground_insert = 0 SELECT 3000000 + number FROM numbers(8)');
    await sql.run('SYSTEM FLUSH DISTRIBUTED app.kept');
  };
  await sendInBackground();
  // The stand-in restarts for a reload, so only here can it show that the empty queue asks for a restart.
  expect(await scene.part('peerPasswords').roundOf?.(scene.member(), scene.credentials)).toBe(0);
  return async () => {
    expect(filesWith(folders, [former])).toEqual([]);
    await sendInBackground();
  };
};
