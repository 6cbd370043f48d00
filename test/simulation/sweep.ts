import { FAILOVER, type OperationAcceptedData, type OperationPlan } from '@holdfast/domain';
import { playCase, type Played } from './case.js';
import { requireNoLostWrite } from './checks/at-rest.js';
import { Violation } from './checks/violation.js';
import { Faults, FAULTS, isOutage, PASSING_FAULTS, type Fault } from './faults.js';
import type { PortCall } from './kernel/ports.js';
import { Random } from './kernel/random.js';
import { Operator } from './operator.js';
import { canFailOver, OF_ENDPOINT, OUTAGES, type Outage } from './outage.js';
import { SCENES } from './scenes/index.js';
import type { Scene } from './scenes/scene.js';
import { SHOP, type Simulation } from './simulation.js';

export interface SweepOptions {
  readonly seed: string;
  /** Matches the names of the cases to play: `operation/variant/step/fault`, or `operation/variant/-/none`. A fifth part chooses the calls to strike. */
  readonly pattern: string;
  /** Strikes each step of an operation with each fault in only one of the scenes that have the step. */
  readonly once: boolean;
  /** Strikes each step with only so many of the wanted faults. The seed chooses which. */
  readonly faultsPerStep?: number;
}

/** A step of a scene's plan, with the names of the calls that it makes without a fault. */
interface Target {
  readonly scene: Scene;
  readonly step: string;
  readonly calls: string[];
  readonly canFailOver: boolean;
  readonly pausesWrites: boolean;
}

const mayStrike = (fault: Fault, call: string): boolean => fault !== 'primary-lost-in-hang' || OF_ENDPOINT.test(call);

/** A failover gives its own calls their full time. */
const fits = (outage: Outage, target: Target): boolean =>
  target.canFailOver &&
  (outage !== 'primary-lost-in-hang' || target.scene.operation !== FAILOVER) &&
  target.calls.some((call) => mayStrike(outage, call)) &&
  (outage !== 'worker-dies-in-pause' || target.pausesWrites);

const SWEPT: readonly Fault[] = [...FAULTS, ...(Object.keys(OUTAGES) as Outage[])];

/** A node that does not answer one of these counts as away, and an operation may rightly refuse to go on without it. */
const LOOKS = ['machine.metrics', 'server.health', 'leases.grantedMsAgo'];

export const nameOf = ({ operation, variant }: Scene): string => `${operation}/${variant}`;

/** Throws if a part is no regular expression. */
export const partsOf = (pattern: string): RegExp[] => pattern.split('/').map((part) => new RegExp(`^(${part || '.*'})$`));

/** Plays each scene without a fault, and then once for each step of its plan and each kind of fault. */
export async function* sweep({ seed, pattern, once, faultsPerStep = SWEPT.length }: SweepOptions): AsyncGenerator<Played> {
  const parts = partsOf(pattern);
  const isWanted = (name: string): boolean => name.split('/').every((part, at) => parts[at]?.test(part) ?? true);
  const groups = new Map<string, Target[]>();
  for (const scene of SCENES.filter((each) => isWanted(nameOf(each)))) {
    const { played, targets } = await rehearse(scene, seed);
    if (isWanted(`${nameOf(scene)}/-/none`) || played.failure !== undefined) yield played;
    for (const target of targets) {
      // Steps that differ only in the number of their node count as one.
      const key = once ? `${scene.operation}/${target.step.replaceAll(/\d+/g, '')}` : `${nameOf(scene)}/${target.step}`;
      groups.set(key, [...(groups.get(key) ?? []), target]);
    }
  }
  const faults = SWEPT.filter((fault) => parts[3]?.test(fault) ?? true);
  for (const [key, targets] of groups) {
    const turn = new Random(seed, `${key}/fault`).between(0, faults.length - 1);
    const chosen = [...faults.slice(turn), ...faults.slice(0, turn)].slice(0, faultsPerStep);
    const first = new Random(seed, key).between(0, targets.length - 1);
    for (const [index, fault] of SWEPT.entries()) {
      const fit = isOutage(fault) ? targets.filter((each) => fits(fault, each)) : targets;
      const target = fit[(first + index) % fit.length];
      if (target === undefined) continue;
      const name = `${nameOf(target.scene)}/${target.step}/${fault}`;
      if (!chosen.includes(fault) || !isWanted(name)) continue;
      if (parts[4] === undefined) yield await strike(`${name}@${seed}`, target, fault, seed);
      else for (const call of new Set(target.calls)) if (parts[4].test(call)) yield await strike(`${name}/${call}@${seed}`, target, fault, seed, call);
    }
  }
}

const rehearse = async (scene: Scene, seed: string): Promise<{ played: Played; targets: Target[] }> => {
  let targets: Target[] = [];
  const played = await playCase(`${nameOf(scene)}/-/none@${seed}`, `${seed}/${nameOf(scene)}`, async (simulation) => {
    const id = await begin(simulation, scene);
    const calls: PortCall[] = [];
    const withReplicas = new Set<string>();
    simulation.ports.interceptors.add((call, proceed) => {
      if (call.step.operationId === id && canFailOver(simulation.clusters.get(call.step.clusterId))) withReplicas.add(call.step.step);
      if (call.step.operationId === id) calls.push(call);
      return proceed();
    });
    const ending = await finish(simulation, scene, id, new Faults(simulation, simulation.random));
    if (ending !== 'succeeded') throw new Violation('wrong-outcome', simulation.explain(id));
    targets = planOf(simulation, id).steps.map(({ name: step, writes }) => ({
      scene,
      step,
      pausesWrites: writes === 'paused',
      canFailOver: withReplicas.has(step),
      calls: calls.filter((call) => call.step.step === step).map(({ name }) => name),
    }));
    return ending;
  });
  return { played, targets };
};

/** Has the seed of the rehearsal, so it makes the same calls until the fault. */
const strike = (name: string, { scene, step, calls }: Target, fault: Fault, seed: string, onlyCall?: string): Promise<Played> =>
  playCase(name, `${seed}/${nameOf(scene)}`, async (simulation) => {
    const id = await begin(simulation, scene);
    const random = new Random(seed, name);
    const faults = new Faults(simulation, random);
    // Writes to the journal are alike in all steps, so they are struck less often.
    const places = calls.flatMap((call, at) => (call === 'store.append' ? [at] : [at, at, at, at]));
    let left = random.pick(places.filter((at) => (onlyCall === undefined ? mayStrike(fault, calls[at]!) : calls[at] === onlyCall)));
    const hidesNode = ['fails-once', 'answer-lost'].includes(fault) && LOOKS.includes(calls[left]!);
    faults.arm(fault, (call) => call.step.operationId === id && call.step.step === step && left-- === 0);
    const ending = await finish(simulation, scene, id, faults);
    if (faults.struck.length === 0) throw new Error('The fault did not strike: this run differs from its rehearsal.');
    // The watcher repeats what has failed.
    const mayBeUndone = scene.isByWatcher ?? planOf(simulation, id).steps.some(({ whenOverdue }) => whenOverdue === 'undo');
    if (ending !== 'succeeded' && !mayBeUndone && !hidesNode && PASSING_FAULTS.some((each) => each === fault))
      throw new Violation('wrong-outcome', simulation.explain(id));
    return ending;
  });

const planOf = ({ store }: Simulation, id: string): OperationPlan => (store.boundsOf(id)[0]!.data as OperationAcceptedData).plan;

const begin = async (simulation: Simulation, { operation, cluster, on = SHOP, prepare, isByWatcher }: Scene): Promise<string> => {
  if (cluster !== undefined) await simulation.deploy(cluster).then(() => simulation.pass(1_500));
  const fields = (await prepare?.(simulation)) ?? {};
  if (isByWatcher !== true) return simulation.api.request(operation, fields, on);
  return new Promise((resolve, reject) => {
    setTimeout(() => reject(new Violation('wrong-outcome', `The watcher did not request ${operation}.`)), 3_600_000);
    simulation.store.listeners.add(() => simulation.open.forEach(({ kind }, id) => kind === operation && resolve(id)));
  });
};

const finish = async (simulation: Simulation, scene: Scene, id: string, faults: Faults): Promise<string> => {
  if ((await new Operator(simulation, faults).settle()) === 'stuck') {
    requireNoLostWrite(simulation, 'stuck');
    return 'stuck';
  }
  const outcome = simulation.outcomeOf(id)!;
  await scene.check?.(simulation, outcome);
  requireNoLostWrite(simulation);
  return outcome;
};
