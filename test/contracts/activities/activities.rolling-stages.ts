import { serving, syncServing, type Call } from './activities.stages.js';

export const ROLLING_ACTIVITIES = [
  ['expectHealthy', serving, ((a, c) => a.expectHealthy(c)) satisfies Call, []],
  ['vacateNode', serving, ((a, c, id) => a.vacateNode(c, id(2), id(3))) satisfies Call, []],
  ['takeOutNode', syncServing, ((a, c, id) => a.takeOutNode(c, id(2))) satisfies Call, ['NodeFenced']],
  ['restartMachine', serving, ((a, c, id) => a.restartMachine(c, id(2))) satisfies Call, ['NodeRebooted']],
  ['bringBackNode', serving, ((a, c, id) => a.bringBackNode(c, id(2))) satisfies Call, []],
  ['stopForRevert', serving, ((a, c, id) => a.stopForRevert(c, id(2))) satisfies Call, []],
  ['recoverNode', serving, ((a, c, id) => a.recoverNode(c, id(2))) satisfies Call, []],
  ['applyReplication', serving, ((a, c) => a.applyReplication(c, 'sync')) satisfies Call, []],
] as const;
