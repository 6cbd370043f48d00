import type { EngineNode, ServerIdentity } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { restartForChange } from '../kit/restart-for-change.js';
import { certify } from './certificates.js';
import { renderSettings } from './configuration.js';
import { LAYOUT, SERVICE, TOOL_TIMEOUT_MS } from './layout.js';
import { prepareFolder, stop } from './server.js';
import { heapMibOf } from './spec/tuning.js';

/** Also restarts a server whose address for clients has changed, since it publishes that only when it starts. */
export const certifyAndPublish = async (node: EngineNode, identity: ServerIdentity): Promise<boolean> => {
  const { machine } = node;
  const before = (await readIfThere(machine, LAYOUT.settings)) ?? '';
  const after = before.replace(/^http\.publish_host: .*\n/m, renderSettings({ 'http.publish_host': machine.addresses.clients }));
  const isDone = await restartForChange(node, {
    service: SERVICE,
    isNeeded: after !== before,
    stop: () => stop(node, TOOL_TIMEOUT_MS),
    apply: () => machine.writeFile(LAYOUT.settings, after, { mode: 0o600 }).then(() => certify(node, identity)),
    start: async () => machine.ensureService({ name: SERVICE, argv: await prepareFolder(node, machine.dataDirectory, heapMibOf(node)), stopSignal: 'SIGTERM' }),
  });
  return isDone || certify(node, identity);
};
