import type { CloudChoice } from '@holdfast/domain';

/** The fields by which a request chooses a cloud's machines. */
export const SIZE_FIELDS = {
  size: { type: 'text', description: 'Clouds: the machine type. Default: the cheapest that fits the plan, or that of the existing nodes.' },
  disk: { type: 'text', description: 'Clouds: the disk size, such as 200GB or 1TB. Where the disk comes with the machine type, it is a minimum.' },
} as const;

export const CLOUD_FIELDS = {
  account: { type: 'text', description: 'Clouds: the name of the cloud account. Needed if the project has several for the provider.' },
  ...SIZE_FIELDS,
  private: { type: 'flag', description: 'Clouds: clients connect only in the cloud’s private network. It cannot be changed, and copies inherit it.' },
} as const;

export const cloudChoiceOf = ({ account, size, disk, ...asked }: CloudChoice): CloudChoice => ({
  ...(asked.private === true && { private: true }),
  ...(account !== undefined && { account }),
  ...(size !== undefined && { size }),
  ...(disk !== undefined && { disk }),
});
