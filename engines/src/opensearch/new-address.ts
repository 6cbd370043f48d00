import type { EngineNode, ServerIdentity } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { certify } from './certificates.js';
import { renderSettings } from './configuration.js';
import { LAYOUT, SERVICE, TOOL_TIMEOUT_MS } from './layout.js';
import { isRunning, prepareFolder, stop } from './server.js';
import { heapMibOf } from './spec/tuning.js';

/** Also restarts a server whose address for clients has changed, since it publishes that only when it starts. */
export const certifyAndPublish = async (node: EngineNode, identity: ServerIdentity): Promise<boolean> => {
  const { machine } = node;
  const before = (await readIfThere(machine, LAYOUT.settings)) ?? '';
  const after = before.replace(/^http\.publish_host: .*\n/m, renderSettings({ 'http.publish_host': machine.addresses.clients }));
  if (after === before) return certify(node, identity);
  const wasRunning = await isRunning(node);
  // Stopped first, so that a repeated call never finds the new file beside the old process.
  if (wasRunning) await stop(node, TOOL_TIMEOUT_MS);
  await machine.writeFile(LAYOUT.settings, after, { mode: 0o600 });
  await certify(node, identity);
  if (wasRunning)
    await machine.ensureService({ name: SERVICE, argv: await prepareFolder(node, machine.dataDirectory, heapMibOf(node)), stopSignal: 'SIGTERM' });
  return true;
};
