import { exactVersionIn, type EngineBackups, type EngineMonitor, type ServerBackup } from '@holdfast/domain';

/** Undefined if the server does not answer. */
export const runningVersionOf = async (monitor: EngineMonitor, ...login: Parameters<EngineMonitor['probe']>): Promise<string | undefined> => {
  const probe = monitor.probe(...login);
  try {
    const seen = await probe.look();
    return 'reachable' in seen ? undefined : exactVersionIn(seen.version);
  } finally {
    probe.close();
  }
};

/** Takes a backup, with the exact version of its server if that answers. */
export const takeWithVersion = async (
  driver: EngineBackups,
  monitor: EngineMonitor | undefined,
  job: Parameters<EngineBackups['take']>[0],
): Promise<ServerBackup> => {
  const serverVersion = monitor && (await runningVersionOf(monitor, job.node, job.credentials.superuser));
  return { ...(await driver.take(job)), ...(serverVersion !== undefined && { serverVersion }) };
};
