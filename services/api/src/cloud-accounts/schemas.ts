import { CLOUD_RESOURCE_KINDS } from '@holdfast/domain';
import { CLOUD_PROVIDER_IDS } from '@holdfast/domain/grammar';
import { z } from 'zod';
import { reason } from '../http/requests.js';
import { asName } from '../http/values.js';

const secret = z.string().max(10_000).optional();
const credentials = z.strictObject({ token: secret, accessKeyId: secret, secretAccessKey: secret, sessionToken: secret }).meta({
  id: 'CloudCredentials',
  description: 'Hetzner and DigitalOcean: `token`. AWS: `accessKeyId`, `secretAccessKey`, and `sessionToken` if they are temporary. Never shown again.',
});

export const addBody = z
  .strictObject({
    name: asName(z.string().regex(/^[a-z][a-z0-9-]{0,39}$/, 'Expected 1 to 40 letters, digits and hyphens, beginning with a letter.')),
    provider: asName(z.enum(CLOUD_PROVIDER_IDS)),
    credentials,
    reason,
  })
  .meta({ id: 'AddCloudAccountBody' });
export type AddBody = z.infer<typeof addBody>;

export const rotateBody = z.strictObject({ credentials, reason }).meta({ id: 'RotateCloudAccountBody' });
export type RotateBody = z.infer<typeof rotateBody>;

export const deleteResourceBody = z
  .strictObject({ confirm: z.string().meta({ description: 'The resource’s name, as confirmation.' }), reason })
  .meta({ id: 'DeleteCloudResourceBody' });
export type DeleteResourceBody = z.infer<typeof deleteResourceBody>;

const cluster = z.object({ id: z.string(), name: z.string() });

export const accountView = z
  .object({ id: z.string(), name: z.string(), project: z.string(), provider: z.string(), createdAt: z.iso.datetime(), rotatedAt: z.iso.datetime().optional() })
  .meta({ id: 'CloudAccount' });
export type AccountView = z.infer<typeof accountView>;

export const accountList = z.object({ items: z.array(accountView) }).meta({ id: 'CloudAccountList' });

export const accountDetail = accountView
  .extend({ clusters: z.array(cluster).meta({ description: 'Those that use it, including deleted ones that still have machines.' }) })
  .meta({ id: 'CloudAccountDetail' });
export type AccountDetail = z.infer<typeof accountDetail>;

const fetchedAt = z.iso.datetime().meta({ description: 'When the cloud gave this answer.' });
const network = z.string().meta({ description: 'One cluster can span the regions with the same value.' });

export const regionList = z.object({ items: z.array(z.object({ id: z.string(), title: z.string(), network })), fetchedAt }).meta({ id: 'CloudRegionList' });

const price = z
  .object({ perHourMicros: z.number(), perMonthMicros: z.number() })
  .meta({ id: 'CloudPrice', description: 'In millionths of the currency’s unit, without tax. An absent price is unknown.' })
  .optional();

const size = z.object({
  id: z.string(),
  cpuCount: z.number(),
  memoryBytes: z.number(),
  diskBytes: z.number().optional().meta({ description: 'Absent where the disk is billed separately.' }),
  price,
  isAvailable: z.boolean(),
});

export const offerView = z
  .object({
    region: z.string(),
    currency: z.string().meta({ description: 'ISO 4217.' }),
    sizes: z.array(size),
    publicAddressPrice: price,
    floatingAddressPrice: price,
    diskPricePerGib: price,
    fetchedAt,
  })
  .meta({ id: 'CloudOffer' });

const resourceView = z
  .object({
    kind: z.enum(CLOUD_RESOURCE_KINDS),
    id: z.string(),
    name: z.string(),
    region: z.string(),
    standing: z.enum(['in-use', 'quarantined', 'unknown']).meta({ description: 'quarantined: switched off, but still billed. unknown: no cluster knows it.' }),
    cluster: cluster.optional(),
  })
  .meta({ id: 'CloudResource' });
export type ResourceView = z.infer<typeof resourceView>;

export const resourceList = z.object({ items: z.array(resourceView) }).meta({ id: 'CloudResourceList' });
