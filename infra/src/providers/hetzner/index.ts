import type { Cloud } from '@holdfast/domain';
import type { CloudAccess } from '../cloud/cloud-access.js';
import { HetznerCloud } from './hetzner-cloud.adapter.js';

export const openHetzner = (access: CloudAccess): Cloud => new HetznerCloud(access);
