// The program that root runs on a member of a highly available control plane. `control-plane spread` calls it over SSH.
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { MEMBER, MemberFailure, readMemberFile } from '@holdfast/infra/member';
import { followLeader } from './follow.js';

const [name, ...args] = process.argv.slice(2);
// For `runAlone`.
Object.assign(process.env, { HOLDFAST_MEMBER: MEMBER.configuration, HOLDFAST_HOME: MEMBER.home });

try {
  if (name === 'follow') await followLeader(readMemberFile(), resolve(fileURLToPath(import.meta.url), '../../../../..'));
  const { COMMANDS, runCli } = await import('./commands.js');
  if (name === 'cli') process.exit(runCli(args));
  const [, command] = Object.entries(COMMANDS).find(([usage]) => usage.split(' ')[0] === name && usage.split(' ').length === args.length + 1) ?? [];
  if (command === undefined) throw new MemberFailure(`Usage, as root: member ${Object.keys(COMMANDS).join(' | ')}`);
  process.stdout.write(`${JSON.stringify(await command(...args), undefined, 2)}\n`);
} catch (problem) {
  process.stderr.write(`${problem instanceof Error ? problem.message : String(problem)}\n`);
  process.exit(1);
}
