import { playCase, type Played } from './case.js';
import { requireNoLostWrite } from './checks/at-rest.js';
import { orRefusal } from './control-plane/api.js';
import { Faults, FAULTS } from './faults.js';
import { Operator } from './operator.js';
import { CLUSTERS, MOVES } from './scenes/index.js';
import { SHOP, type Simulation } from './simulation.js';

const ROUNDS = 20;

/** One cluster lives through random operations, each with up to two faults, and is then deleted. */
export const sequence = (seed: number): Promise<Played> =>
  playCase(`sequence@${seed}`, `sequence/${seed}`, async (simulation) => {
    await simulation.deploy(simulation.random.pick(CLUSTERS));
    for (let round = 0; round < ROUNDS; round += 1) if ((await playRound(simulation)) === 'stuck') return 'stuck';
    await orRefusal(simulation.api.request('delete-cluster', { noBackup: true }, SHOP));
    await new Operator(simulation, new Faults(simulation, simulation.random)).settle();
    return simulation.cluster().status === 'deleted' ? 'deleted' : 'at-rest';
  });

const playRound = async (simulation: Simulation): Promise<string> => {
  const { random } = simulation;
  const faults = new Faults(simulation, random);
  const first = random.pick(FAULTS);
  // No cluster is promised to survive a second fault while one of its servers is gone for good.
  const kinds = first === 'server-destroyed' ? [first] : [first, random.pick(FAULTS.filter((fault) => fault !== 'server-destroyed'))];
  await requestAny(simulation);
  // They also strike undos, and the operations of the watcher.
  const withdrawals = kinds.slice(0, random.between(0, 2)).map((fault) => faults.arm(fault, () => random.chance(0.06)));
  const ending = await new Operator(simulation, faults).settle();
  for (const withdraw of withdrawals) withdraw();
  requireNoLostWrite(simulation, ending);
  return ending;
};

const requestAny = async (simulation: Simulation): Promise<void> => {
  for (let tries = 0; tries < 100; tries += 1) {
    const move = simulation.random.pick(MOVES);
    const fields = move.fields === undefined ? {} : await move.fields(simulation);
    if (fields !== undefined && typeof (await orRefusal(simulation.api.request(move.operation, fields, SHOP))) === 'string') return;
  }
};
