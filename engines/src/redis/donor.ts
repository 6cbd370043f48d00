// A replica that serves another in a failover is a primary meanwhile. This rule keeps it from taking writes, and tells it from one that was promoted.
import type { EngineNode } from '@holdfast/domain';
import { LAYOUT } from './layout.js';
import type { Session } from './session.js';

const SETTING = 'min-replicas-to-write';
const UNMEETABLE = '9999';

export const markAsDonor = (session: Session): Promise<unknown> => session.ask('CONFIG', 'SET', SETTING, UNMEETABLE);

export const isDonor = async (session: Session): Promise<boolean> => ((await session.ask('CONFIG', 'GET', SETTING)) as string[])[1] === UNMEETABLE;

export const unmarkDonor = async (session: Session, { machine }: EngineNode): Promise<void> => {
  if (!(await isDonor(session))) return;
  const [, required = '0'] = /^min-replicas-to-write (\d+)/m.exec(await machine.readFile(LAYOUT.sync)) ?? [];
  await session.ask('CLIENT', 'UNPAUSE');
  await session.ask('CONFIG', 'SET', SETTING, required);
};
