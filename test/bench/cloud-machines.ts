import { setTimeout as delay } from 'node:timers/promises';
import { openHetzner } from '@holdfast/infra/providers/hetzner';
import { intercepted, newClusterId, startScene, type ProviderScene } from '../clouds/provider-scene.js';
import { using, type Benchmark } from './benchmark.js';
import { median, type Figure } from './figures.js';

const NAME = 'cloud-machines';
const RATIO_MAX = 1.3;
/** The test cloud's machines share this computer's cores. The second figure adds a wait that takes none, as a real cloud's work does. */
const WAITS_MS = [0, 60_000];

const timeOf = async (scene: ProviderScene, count: number, waitMs: number): Promise<number> => {
  const driver = intercepted(scene.driver, async (method, call, args) => {
    if (method === 'createServer') await delay(waitMs);
    return call(...args);
  });
  const [{ provider }, clusterId] = [scene.worker({ driver }), newClusterId()];
  const requests = Array.from({ length: count }, (_, at) => scene.request(clusterId, at + 1));
  const began = performance.now();
  await Promise.all(requests.map(async (request) => (await provider.create(request)).ensureSoftware('postgresql', 'any')));
  const ms = performance.now() - began;
  await Promise.all(requests.map(({ machineId }) => provider.destroy(machineId)));
  return ms;
};

const compare = async (scene: ProviderScene, runs: number, waitMs: number): Promise<Figure> => {
  const samples = { ours: [] as number[], raw: [] as number[] };
  for (let run = 0; run < runs; run += 1) {
    samples.raw.push(await timeOf(scene, 1, waitMs));
    samples.ours.push(await timeOf(scene, 3, waitMs));
  }
  const [ours, raw] = [median(samples.ours), median(samples.raw)];
  const [what, ratio] = [`three machines against one, if the cloud takes ${waitMs / 1000} s for each`, ours / raw];
  return { bench: NAME, what, unit: 'ms', ours, raw, ratio, goal: `≤ ${RATIO_MAX} ×`, met: ratio <= RATIO_MAX, runs, samples };
};

export const cloudMachines: Benchmark = {
  name: NAME,
  measures: 'how much longer three machines of the test cloud take than one, from the order until PostgreSQL (preinstalled) is ready to be started.',
  run: ({ runs = 1 }) =>
    using(
      () => startScene('hetzner', openHetzner, { machines: 'containers', preinstalled: 'postgresql' }),
      (scene) => scene.stop(),
      async (scene) => {
        const figures: Figure[] = [];
        // The first boot reads the image from disk.
        await timeOf(scene, 1, 0);
        for (const waitMs of WAITS_MS) figures.push(await compare(scene, runs, waitMs));
        return figures;
      },
    ),
};
