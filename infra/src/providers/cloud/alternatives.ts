import { CloudRefused, CloudUnavailable, showMoney, type Cloud, type CloudSize, type MachineOrder } from '@holdfast/domain';

const SHOWN_MAX = 3;

const monthly = ({ price }: CloudSize): number => price?.perMonthMicros ?? Number.MAX_SAFE_INTEGER;

const alternativesTo = async (cloud: Cloud, order: MachineOrder, isQuota: boolean): Promise<string> => {
  const [{ sizes, currency }, regions] = await Promise.all([cloud.offer(order.region), cloud.regions()]);
  const { cpuCount = 0, memoryBytes = 0, diskBytes = 0 } = sizes.find(({ id }) => id === order.size) ?? {};
  const isEnough = (size: CloudSize): boolean => size.cpuCount >= cpuCount && size.memoryBytes >= memoryBytes && (size.diskBytes ?? 0) >= diskBytes;
  const others = sizes
    .filter((size) => size.isAvailable && size.id !== order.size && (isQuota ? size.cpuCount < cpuCount : isEnough(size)))
    .sort((one, other) => (isQuota ? other.cpuCount - one.cpuCount : 0) || monthly(one) - monthly(other))
    .slice(0, SHOWN_MAX)
    .map(({ id, price }) => (price === undefined ? id : `${id} (${showMoney(price.perMonthMicros, currency)} a month)`));
  if (isQuota) return `Or order fewer nodes${others.length === 0 ? '' : `, or with --size fewer processors: ${others.join(', ')}`}.`;
  const network = regions.find(({ id }) => id === order.region)?.network;
  const elsewhere = regions.filter(({ id }) => id !== order.region).sort((one, other) => Number(other.network === network) - Number(one.network === network));
  const names = elsewhere.slice(0, SHOWN_MAX).map(({ id }) => id);
  return `Other sizes that are large enough (--size): ${others.join(', ') || 'none'}. Other regions (--region): ${names.join(', ') || 'none'}.`;
};

/** Adds to a refusal what was ordered, and what else could be. */
export const withAlternatives = async (cloud: Cloud, order: MachineOrder, { code, message }: CloudRefused): Promise<CloudRefused> => {
  const cause = `No machine of size ${order.size} could be created for ${order.name} in ${order.region}. ${message}`;
  if (code !== 'cloud-no-capacity' && code !== 'cloud-quota-reached') return new CloudRefused(code, cause);
  const advice = await alternativesTo(cloud, order, code === 'cloud-quota-reached').catch((error: unknown) => {
    if (!(error instanceof CloudUnavailable || error instanceof CloudRefused)) throw error;
    return `Other sizes could not be listed: ${error.message}`;
  });
  return new CloudRefused(code, `${cause} ${advice}`);
};
