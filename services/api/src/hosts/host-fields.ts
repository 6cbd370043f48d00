import { z } from 'zod';
import { reason } from '../http/requests.js';
import { trimmed } from '../http/values.js';

/** An RSA key of 16384 bits takes about 13 kB. */
export const KEY_CHARACTERS_MAX = 20_000;

const ZONE = 'Hosts of one zone can fail together: a rack, a room or a site. The nodes of a cluster are spread over zones.';

/** Optional fields of a registration. The rules of hosts check their values. */
export const SETUP_FIELDS = {
  zone: trimmed(z.string()).optional().meta({ description: ZONE }),
  labels: z.record(z.string(), z.string()).optional().meta({ description: 'A deployment can ask for hosts with certain labels.' }),
  dataDirectory: trimmed(z.string().max(1_000))
    .optional()
    .meta({ description: 'An existing directory, usually where a disk is mounted. Default: under /var/lib.' }),
  jump: trimmed(z.string().min(1).max(300))
    .optional()
    .meta({ description: 'The jump host for SSH, as `[user@]host[:port]`. The user defaults to the host’s.' }),
};

export const hostSettingsBody = z
  .strictObject({
    zone: trimmed(z.string())
      .nullable()
      .optional()
      .meta({ description: `${ZONE} Null removes it.` }),
    labels: z.record(z.string(), z.string().nullable()).optional().meta({ description: 'Null removes a label. Other labels are unchanged.' }),
    reason,
  })
  .meta({ id: 'HostSettingsBody' });

export const SETUP_VIEW = {
  ipAddress: z.string().optional().meta({ description: 'For a host registered by name: the address that Holdfast and clusters use.' }),
  zone: z.string().optional(),
  labels: z.record(z.string(), z.string()).optional(),
  dataDirectory: z.string().optional(),
  jump: z.object({ address: z.string(), port: z.int(), user: z.string(), fingerprint: z.string().optional() }).optional(),
};
